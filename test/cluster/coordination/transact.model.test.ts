import { expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import {
  compoundKeys,
  drawCompound,
  drawRead,
  drawWrite,
  modelStep,
  nameOf,
  runStep,
} from "../../faults/sim/transact/model.ts";
import { repetitions } from "../../support/repetitions.ts";
import { seeds } from "../../support/seed.ts";
import { onStage } from "./stage.ts";

// Goal: the reads of a transaction see its buffered writes as a sorted map would, and the commit leaves that map.

const keys = ["", "\0", "a", "a\0", "a/", "a/1", "a/1\0", "a/2", "a0", "b", "b/1", "b/2", "b/3", "\x7f"];
/** The second prefix has no key after it. */
const prefixes = ["n/", Uint8Array.of(0xff), ""];

for (const seed of seeds(repetitions(6, 60)))
  test(
    `reads of the write buffer equal those of a sorted map (SEED=${seed})`,
    onStage(async ({ client }) => {
      const prng = new Prng(seed);
      const prefix = prefixes[seed % prefixes.length];
      const [space, model] = [client.namespace(prefix), new Map()];
      if (prefix !== "") for (const key of ["n", "n0"]) await client.put(key, "outside");
      let values = 0;
      for (let round = 0; round < 25; round++) {
        await space.transact(async (tx) => {
          for (let left = prng.int(1, 30); left > 0; left--) {
            // Two such values fill a page.
            const value = `v${++values}${seed % 2 === 0 && prng.chance(1, 25) ? " ".repeat(140_000) : ""}`;
            const drawn = prng.chance(1, 2)
              ? drawRead(prng, [...keys, ...compoundKeys])
              : drawWrite(prng, keys, value);
            // A collection needs a prefix of text.
            const step =
              typeof prefix === "string" && prng.chance(1, 3)
                ? drawCompound(prng, keys, nameOf(value))
                : drawn;
            expect(await runStep(tx, step, space), JSON.stringify(step).slice(0, 200)).toEqual(
              modelStep(model, step),
            );
          }
        });
        const stored = await space.scan().toArray();
        expect(new Map(stored.map(({ keyText, valueText }) => [keyText, nameOf(valueText)]))).toEqual(model);
      }
      expect(await client.count()).toBe(model.size + (prefix === "" ? 0 : 2));
    }),
  );
