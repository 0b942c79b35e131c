import { expect, test } from "bun:test";
import { BunClock } from "../../../src/env/bun-clock.ts";
import { Traffic } from "../../../src/rpc/traffic.ts";
import { GarbagePacer } from "../../../src/server/garbage-pacer.ts";

/** Returns the number of collections in one second of turns, each of which receives and sends `bytes`. */
function collectionsAt(bytes: number, kind = "collect"): number {
  let [nowMs, count] = [0, 0];
  const clock = Object.assign(new BunClock(), { monotonicMs: () => nowMs });
  const [clients, peers] = [new Traffic(), new Traffic()];
  const pacer = new GarbagePacer({ clock, [kind]: () => count++ }, [clients, peers]);
  for (; nowMs < 1000; nowMs++) {
    clients.receivedBytes += bytes;
    peers.sent(bytes);
    pacer.iterationEnded();
  }
  return count;
}

test("garbage collections follow the traffic, up to 40 a second", () => {
  expect([0, 8192, 16_384, 8_000_000].map((bytes) => collectionsAt(bytes))).toEqual([0, 7, 15, 40]);
});

test("with little memory, the size of the process is checked also without traffic", () => {
  expect(collectionsAt(0, "collectIfGrown")).toBe(40);
});
