// Goal: two clusters keep one history through any faults.
import { expect, test } from "bun:test";
import { repetitions } from "../../../support/repetitions.ts";
import { seeds } from "../../../support/seed.ts";
import { worlds } from "./worlds.ts";

test.each(seeds(repetitions(34, 504, 4)))("a standby is switched over and back, SEED=%d", async (seed) => {
  await worlds.kvraft(seed);
});

test.each(seeds(repetitions(24, 304, 4)))(
  "a standby forwards to etcd and is promoted, SEED=%d",
  async (seed) => {
    await worlds.etcd(seed);
  },
);

test.each(Object.keys(worlds))("a seed gives the same world again, with %s", async (source) => {
  expect(await worlds[source](3)).toEqual(await worlds[source](3));
});
