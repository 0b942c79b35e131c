/** A preload of `bun test`: writes the ids of the mutants that the run has reached to the file `REACHED_MUTANTS`. */
import { afterAll } from "bun:test";
import { writeFileSync } from "node:fs";

afterAll(() => {
  const counts = globalThis["__stryker__"]?.mutantCoverage?.static ?? {};
  writeFileSync(process.env["REACHED_MUTANTS"]!, JSON.stringify(Object.keys(counts)));
});
