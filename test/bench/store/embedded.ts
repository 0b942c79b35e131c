/** Measures one database for embedded.ts. Each kind of write begins with an empty directory, and includes the close. */
import { mkdirSync, rmSync } from "node:fs";
import { endPart, partOptions } from "./child.ts";
import { type Put, subjects } from "./embedded-subjects.ts";
import { directoryBytes } from "./files.ts";
import { keyBytes, StoreWorkload, shuffled, valueBytes } from "./workload.ts";

const { directory: parent, seed, keys, subject } = partOptions();
const directory = `${parent}/database`;
const open = await subjects[subject!]!();
const workload = new StoreWorkload(seed);
const figures: Record<string, number> = {};
/** A kind of write ends after this time, in ms, even if it has not written all keys. Single puts would take minutes. */
const writeMsMax = 3000;

function nowMs(): number {
  if (process.env["CLOCK"] !== "processor") return performance.now();
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

/** `run` returns the number of keys that it has handled. */
async function measure(name: string, run: () => number | Promise<number>): Promise<void> {
  const beganMs = nowMs();
  const count = await run();
  figures[`${name}, us`] = (1000 * (nowMs() - beganMs)) / count;
}

async function measureWrites(
  name: string,
  { size = 1, sync = false, writers = 1, msMax = writeMsMax },
): Promise<void> {
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory);
  const database = await open(directory, sync);
  const untilMs = performance.now() + msMax;
  let written = 0;
  const write = async (): Promise<void> => {
    const puts = Array.from(
      { length: size },
      (): Put => ({ type: "put", key: Buffer.alloc(keyBytes), value: Buffer.alloc(valueBytes) }),
    );
    while (written < keys && performance.now() < untilMs) {
      for (const { key, value } of puts) {
        workload.key(written++ % keys, key);
        workload.value(value);
      }
      await database.write(puts, sync);
    }
  };
  await measure(name, async () => {
    await Promise.all(Array.from({ length: writers }, write));
    await database.close();
    return written;
  });
}

await measureWrites("puts", {});
await measureWrites("puts of 64 writers", { writers: 64 });
await measureWrites("synced puts", { sync: true });
await measureWrites("synced puts of 64 writers", { sync: true, writers: 64 });
await measureWrites("synced batches of 100", { size: 100, sync: true });
await measureWrites("synced batches of 1,000", { size: 1000, sync: true });
await measureWrites("batches of 100", { size: 100 });
await measureWrites("batches of 1,000", { size: 1000, msMax: Infinity });

const openedMs = nowMs();
const database = await open(directory, false);
figures["open, ms"] = nowMs() - openedMs;
const order = shuffled(keys, seed);
const key = Buffer.alloc(keyBytes);
const gets = Math.min(keys, 30_000);
for (const method of ["get", "getSync"] as const)
  await measure(method, async () => {
    for (let at = 0; at < gets; at++) {
      workload.key(order(at), key);
      if (!(await database[method](key))) throw new Error(`${subject} has lost a key`);
    }
    return gets;
  });
for (const inPages of [true, false])
  await measure(inPages ? "scan in pages" : "scan one by one", async () => {
    if ((await database.scan(inPages)) !== keys) throw new Error(`The scan of ${subject} misses keys`);
    return keys;
  });
await database.close();
figures["space, x data"] = directoryBytes(directory) / (keys * (keyBytes + valueBytes));
figures["peak memory, MiB"] = process.resourceUsage().maxRSS / 1024;
endPart(figures);
