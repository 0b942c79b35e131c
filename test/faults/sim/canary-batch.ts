/**
 * Like canary-main.ts, but for many canaries in one process: `bun test/faults/sim/canary-batch.ts <canary>...`. The last line has
 * the name "none": it is the result of two worlds with all canaries switched off.
 */
import { type Canary, canaryNamed } from "./canary.ts";
import { addSwitches } from "./canary-switch.ts";

const canaries = new Map<string, Canary>();
for (const name of process.argv.slice(2)) canaries.set(name, await canaryNamed(name));
addSwitches(canaries);
const { search } = await import("./canary-search.ts");
for (const [name, canary] of canaries.set("none", { fault: "", edits: [], runsMax: 2 })) {
  globalThis.activeCanary = name;
  await Bun.stdout.write(`${JSON.stringify(await search(name, canary))}\n`);
}
process.exit();
