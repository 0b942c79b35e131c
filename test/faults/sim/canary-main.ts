/**
 * Runs the simulator on deliberately broken code: `bun test/faults/sim/canary-main.ts <canary> [first seed] [runs]`. Prints
 * one line of JSON with the number of seeds until the fault was found (or 0), with this seed, and with the failure.
 */
import { canaryNamed, editedTexts, loadInstead } from "./canary.ts";

const [name = "", ...numbers] = process.argv.slice(2);
const canary = await canaryNamed(name);
loadInstead(editedTexts(canary));
const { search } = await import("./canary-search.ts");
const [from, runs] = numbers.map(Number);
const finding = await search(name, canary, from, runs);
console.log(JSON.stringify(finding));
process.exit(finding.seeds > 0 ? 0 : 1);
