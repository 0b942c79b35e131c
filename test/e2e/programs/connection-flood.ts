/** Opens connections to PORT as fast as it can, until its stdin closes. Prints a line when the flood is under way. */
const port = Number(process.argv[2]);
process.stdin.on("end", () => process.exit(0)).resume();

const openMax = 300;
const open: Bun.Socket[] = [];
const socket = {
  open(opened: Bun.Socket) {
    if (open.push(opened) > openMax) open.shift()!.terminate();
  },
  data() {},
};

// An attempt hangs for a second when the server's queue is full. So the program does not wait for its attempts.
for (let round = 0; ; round++) {
  if (round === 50) console.log("flooding");
  for (let count = 0; count < 20; count++)
    Bun.connect({ hostname: "127.0.0.1", port, socket }).catch(() => {});
  await new Promise(setImmediate);
}
