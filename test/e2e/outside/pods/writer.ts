/** Writes new keys until its stdin closes, and prints each that was acknowledged. Usage: writer.ts OPTIONS-AS-JSON SERVER... */
import { makeKVClient } from "../../../../src/client/kv-client.ts";

const client = makeKVClient(process.argv.slice(3), { timeoutMs: 120_000, ...JSON.parse(process.argv[2]) });
let isOver = false;
process.stdin
  .on("end", () => {
    isOver = true;
  })
  .resume();

async function write(lane) {
  for (let at = 0; !isOver && at < 20_000; at++) {
    await client.put(`load/${lane}/${at}`, "x".repeat(200));
    console.log(`load/${lane}/${at}`);
    await Bun.sleep(50);
  }
}

await Promise.all(["a", "b", "c"].map((lane) => write(`${process.pid}${lane}`)));
await client.close();
