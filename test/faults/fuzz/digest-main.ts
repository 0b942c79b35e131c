/** Runs the saved inputs and fixed seeds of each repeatable target. Prints a checksum of its inputs and of the checks they reach. */
import { readdirSync, readFileSync } from "node:fs";
import { Prng } from "../../../src/env/prng.ts";
import { checks } from "./fuzzer.ts";
import { removeScratch } from "./scratch.ts";
import { targets } from "./targets.ts";

const saved = "test/faults/fuzz/cases";
for (const target of targets.filter(({ start }) => start === undefined)) {
  let [count, checksum] = [0, 0];
  const note = (data) => {
    checksum = Bun.hash.crc32(data, checksum);
    count++;
  };
  checks.reached = (promise) => note(promise.replace(/\/\S+/g, "a path"));
  for (const file of readdirSync(saved)
    .sort()
    .filter((name) => name.startsWith(`${target.name}-`)))
    await target.check(Uint8Array.fromHex(readFileSync(`${saved}/${file}`, "utf8").trim()));
  for (let seed = 1; seed <= 200; seed++) await target.run(new Prng(seed), note);
  console.log(`${target.name} ${count} ${checksum}`);
}
removeScratch();
