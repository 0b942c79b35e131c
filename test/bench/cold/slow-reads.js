// Adds 5 ms to each read of a table on the main thread of a server, as if the page cache had none of them. The server loads
// this file before its own code (BUN_OPTIONS=--preload).
const ffi = require("bun:ffi");
const fs = require("node:fs");

const delayMs = 5;
const { dlopen } = ffi;
const { read, readSync } = fs;
/** The first page of a table stays cached, because the server has read it when it opened the file. */
const isCold = (descriptor, position) =>
  position > 0 && fs.readlinkSync(`/proc/self/fd/${descriptor}`).endsWith(".run");

ffi.dlopen = (name, wanted) => {
  const library = dlopen(name, wanted);
  const { preadv2 } = library.symbols;
  if (preadv2 === undefined) return library;
  return { symbols: { preadv2: (...args) => (args[3] > 0 ? -1 : preadv2(...args)) } };
};
fs.read = (...args) => (isCold(args[0], args[4]) ? void setTimeout(read, delayMs, ...args) : read(...args));
fs.readSync = (...args) => {
  if (isCold(args[0], args[4])) Bun.sleepSync(delayMs);
  return readSync(...args);
};
