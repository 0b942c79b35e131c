// Holds 400 MiB, as memtables do, and drops 512 MiB of buffers that have survived a young collection. Prints its peak in MiB.
import { edenGC, heapSize } from "bun:jsc";
import { Collector } from "../../../src/env/collector.ts";

// The size of the process follows that of the heap only after a delay, which depends on the machine.
process.memoryUsage.rss = heapSize;

const collector = new Collector(edenGC);
const buffers = Array.from({ length: 100 }, () => new Uint8Array(4 * 2 ** 20).fill(1));
let peakBytes = 0;
for (let count = 0; count < 128; count++) {
  buffers[count % 8] = new Uint8Array(4 * 2 ** 20).fill(1);
  peakBytes = Math.max(peakBytes, process.memoryUsage.rss());
  collector.collect();
}
console.log(`${Math.round(peakBytes / 2 ** 20)}`);
