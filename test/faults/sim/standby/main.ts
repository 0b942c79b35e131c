/** `make sim-standby`, with SOURCE=etcd for forwarding. RUNS, FROM, SEED and TRACE are those of `make sim`. */
import { seedOf } from "../seeds.ts";
import { worlds } from "./worlds.ts";

const { RUNS = "100", FROM, SEED, SOURCE = "kvraft" } = process.env;
const runWorld = worlds[SOURCE];
if (runWorld === undefined) throw new Error(`SOURCE is "${SOURCE}"; set it to kvraft or etcd`);
const first = seedOf(SEED ?? FROM ?? crypto.randomUUID().replaceAll("-", "").slice(0, 8));
const count = SEED === undefined ? Number(RUNS) : 1;
const sum: Record<string, number> = {};
let failed = 0;
console.log(`seeds ${first}..${first + count - 1}`);
for (let seed = first; seed < first + count; seed++)
  try {
    for (const [what, number] of Object.entries(await runWorld(seed))) sum[what] = (sum[what] ?? 0) + number;
  } catch (error) {
    failed++;
    const [reason, ...lines] = error.message.split("\n");
    if (SEED !== undefined) console.log(lines.join("\n"), error.cause);
    console.log(`seed ${seed} failed: ${reason}\nagain: make sim-standby SOURCE=${SOURCE} SEED=${seed}`);
  }
for (const [what, number] of Object.entries(sum).sort()) console.log(`  ${what}: ${number}`);
console.log(`${count} runs, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);
