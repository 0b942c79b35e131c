// Makes the disk of a real server slow. The server loads this file before its own code (BUN_OPTIONS=--preload). While the
// file that KVRAFT_TEST_SLOW names exists, each durable write and each sync of the main thread takes 400 ms longer.
const fs = require("node:fs");

const delayMs = 400;
const isSlow = () => fs.existsSync(process.env.KVRAFT_TEST_SLOW);

for (const name of ["write", "fsync", "fdatasync"]) {
  const run = fs[name];
  fs[name] = (...args) => (isSlow() ? void setTimeout(() => run(...args), delayMs) : run(...args));
}
for (const name of ["fsyncSync", "fdatasyncSync"]) {
  const run = fs[name];
  fs[name] = (...args) => {
    if (isSlow()) Bun.sleepSync(delayMs);
    return run(...args);
  };
}
