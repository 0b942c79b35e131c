/**
 * Part of `make check`. Canaries and mutations break the source by replacing text, and their own runs take minutes. This
 * names within a second each one that a change of the source has outdated.
 */
import { readdirSync } from "node:fs";
import { breaks } from "../cluster/backup/breaks.ts";
import { canaries as ofBackups } from "../cluster/backup/canaries.ts";
import { inclusiveLimit } from "../unit/leveldb/embedded/inclusive-limit.ts";
import { mutations } from "../unit/raft/mutations.ts";
import { canaryNamed, type Edit, editedTexts } from "./sim/canary.ts";
import { isSwitchable } from "./sim/canary-switch.ts";
import { canaries as ofStandbys } from "./sim/standby/canaries.ts";
import { canaries as ofForwarding } from "./sim/standby/forwarding/canaries.ts";
import { canaries as ofTransact } from "./sim/transact/canaries.ts";

const transpiler = new Bun.Transpiler({ loader: "ts" });

/** `mustSwitch` is set for a fault that shares a process with others (canary-switch.ts). */
function check(name: string, edits: readonly Edit[], mustSwitch = false): void {
  try {
    // Every test would notice a syntax error, so such a fault would prove nothing.
    for (const text of editedTexts({ edits }).values()) transpiler.scan(text);
    if (mustSwitch && !isSwitchable({ edits })) throw new Error("An edit is not inside a function's body");
  } catch (error) {
    console.error(`Update the deliberate fault "${name}". ${error.message}`);
    process.exitCode = 1;
  }
}

for (const file of readdirSync(`${import.meta.dir}/sim/canaries`)) {
  const name = file.replace(/\.ts$/, "");
  check(name, (await canaryNamed(name)).edits);
}
for (const [name, { edits }] of [ofStandbys, ofForwarding, ofTransact].flatMap(Object.entries))
  check(name, edits, true);
for (const [name, edit] of [ofBackups, breaks, { inclusiveLimit }].flatMap(Object.entries))
  check(name, [edit]);
for (const [name, file, from, to] of mutations) check(name, [{ file: `src/raft/${file}`, from, to }]);
