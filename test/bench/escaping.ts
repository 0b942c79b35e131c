/** @benchmark How fast the command line prints values that are full of control characters */
import { LineWriter } from "../../src/cli/output/line-writer.ts";
import { showBytes } from "../../src/cli/output/quoting.ts";
import { toUtf8 } from "../../src/lib/bytes.ts";
import { processorMs } from "../support/processor-time.ts";
import { printTable } from "./support/markdown.ts";

const rows = ["\0", "é\n", "”\x1b"].map((text) => {
  const value = toUtf8(text.repeat(1_000_000 / Buffer.byteLength(text)));
  const ways = [() => new LineWriter({ send: async () => true }).field(value), () => showBytes(value)];
  const times = ways.map((print) => {
    const startMs = processorMs();
    for (let round = 0; round < 10; round++) print();
    return (processorMs() - startMs) / 10;
  });
  return [JSON.stringify(text), ...times];
});
printTable(["1 MB of", "in a list, ms of CPU time", "alone, ms of CPU time"], rows);
