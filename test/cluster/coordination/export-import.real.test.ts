import { expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { shellOf } from "./shell.ts";
import { onStage } from "./stage.ts";

const pieces = [
  "'",
  '"',
  "\\",
  "$",
  "$(",
  "$A",
  "{{ x }}",
  "#",
  ": ",
  "=",
  " ",
  "\n",
  "\t",
  "a",
  "ZGIx",
  "null",
];

test.each(["kvraft", "env", "dotenv", "json", "yaml", "json --nested", "yaml --nested"])(
  "whatever export --format %s writes is imported equal, also without --format",
  (format) =>
    onStage(async (stage) => {
      const [run, { client }, prng] = [shellOf(stage), stage, new Prng(1)];
      const draw = () => Array.from({ length: prng.int(0, 4) }, () => prng.pick(pieces)).join("");
      let exports = 0;
      for (let round = 0; round < 100; round++) {
        const values = [draw(), draw()];
        await Promise.all([client.put("A", values[0]), client.put("ttl", values[1])]);
        const { status, out } = await run(`export --format ${format}`);
        if (status !== 0) continue;
        exports++;
        for (const flags of [`--format ${format}`, format.replace(/^\w+ ?/, "")]) {
          await client.deleteRange({ start: "A" });
          const { err } = await run(`import - ${flags}`.trimEnd(), out);
          if (err.includes("fits several formats")) continue;
          expect([await client.get("A"), await client.get("ttl")], out + err).toEqual(values);
        }
      }
      expect(exports).toBeGreaterThan(30);
    })(),
);
