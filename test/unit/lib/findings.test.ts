import { expect, test } from "bun:test";
import { type Delays, withFindings } from "../../../src/api/delays.ts";

const ofFirst = (...nodes: (Delays & { findings?: string[] })[]) => withFindings(nodes)[0]!.findings;

test("a delay is named if it is long and stands out, or is very long", () => {
  expect(ofFirst({ syncMs: 90 }, { syncMs: 1 })).toBeUndefined();
  expect(ofFirst({ syncMs: 150 }, { syncMs: 100 })).toBeUndefined();
  expect(ofFirst({ syncMs: 400 }, {})).toEqual(["the disk needs 400 ms for a sync"]);
  expect(ofFirst({ syncMs: 150 }, { syncMs: 150 }, { syncMs: 2 })).toEqual([
    "the disk needs 150 ms for a sync, 1 of the others 2 ms",
  ]);
  expect(ofFirst({ roundTripMs: 300 }, { roundTripMs: 300 })).toBeUndefined();
  expect(ofFirst({ roundTripMs: 300 }, { roundTripMs: 1 }, { roundTripMs: 3 })).toEqual([
    "the network needs 300 ms for a round trip, the others 3 ms",
  ]);
});

test("a late event loop is not blamed on the disk or the network", () => {
  const all = (ms: number) => ({ syncMs: ms, roundTripMs: ms, loopDelayMs: ms });
  expect(ofFirst(all(300), all(1))).toEqual(["the event loop is late by 300 ms, the others 1 ms"]);
});
