/** Keeps a core busy, or with a path the disk. It ends with its parent, and after an hour at the latest. */
import { fdatasyncSync, openSync, writeSync } from "node:fs";

const [path, parent] = [process.argv[2], process.ppid];
const file = path && openSync(path, "w");
const piece = Buffer.alloc(32 << 20, 1);
for (let turn = 0; process.ppid === parent && performance.now() < 3_600_000; turn++) {
  if (!path) Bun.hash(piece);
  else {
    writeSync(file, piece, 0, piece.length, (turn % 16) * piece.length);
    fdatasyncSync(file);
  }
}
