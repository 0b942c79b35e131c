/** bursts.test.ts runs this program with PORT and MILLISECONDS. It opens connections as fast as it can. */
const [port, durationMs] = process.argv.slice(2).map(Number) as [number, number];

const openMax = 300;
const open: Bun.Socket[] = [];
const socket = {
  open(opened: Bun.Socket) {
    if (open.push(opened) > openMax) open.shift()!.terminate();
  },
  data() {},
};

// An attempt hangs for a second when the server's queue is full. So the program does not wait for its attempts.
for (const untilMs = performance.now() + durationMs; performance.now() < untilMs; ) {
  for (let count = 0; count < 20; count++)
    Bun.connect({ hostname: "127.0.0.1", port, socket }).catch(() => {});
  await new Promise(setImmediate);
}
process.exit(0);
