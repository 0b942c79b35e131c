import { expect, test } from "bun:test";
import { runHandshake } from "../../../src/env/net/handshake-budget.ts";

const nextIteration = () => new Promise((resume) => setImmediate(resume));

test("handshakes that use up the time of an iteration wait, the newest runs first, and an abandoned one never", async () => {
  await nextIteration();
  const ran = [];
  const handshakes = [0, 1, 2, 3].map((at) => ({
    run() {
      ran.push(at);
      Bun.sleepSync(15);
    },
  }));
  for (const handshake of handshakes) runHandshake(handshake);
  handshakes[2].run = undefined;
  for (const expected of [[0], [0, 3], [0, 3, 1], [0, 3, 1]]) {
    expect(ran).toEqual(expected);
    await nextIteration();
  }
});
