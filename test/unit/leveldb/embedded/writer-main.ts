/**
 * Continues the numbered writes in a directory, and prints the number of each acknowledged write. Ends without `close` after
 * the given number of writes. After a failed write it prints the codes of the error, and what a read then returns.
 */
import { writeSync } from "node:fs";
import { KvraftLevel } from "../../../../src/leveldb/embedded/kvraft-level.ts";
import { operationsOf } from "./numbered-writes.ts";

const [directory, writes, writeBufferSize] = process.argv.slice(2);
const database = new KvraftLevel(directory!, {
  writeBufferSize: Number(writeBufferSize),
  maxFileSize: 1 << 20,
});
const last = Number((await database.get("last")) ?? 0);
try {
  for (let number = last + 1; number <= last + Number(writes); number++) {
    await database.batch(operationsOf(number), { sync: number % 100 === 50 });
    writeSync(1, `${number}\n`);
  }
} catch (error) {
  const { code, cause } = error as { code: string; cause: { code: string } };
  console.error(code, cause.code, await database.get("last"));
  await database.close();
}
