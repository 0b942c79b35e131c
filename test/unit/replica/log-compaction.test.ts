import { expect, test } from "bun:test";
import { defaultLimits } from "../../../src/config/defaults.ts";
import { LogCompaction, type LogCompactionOptions } from "../../../src/replica/log-compaction.ts";
import { Snapshots } from "../../../src/service/snapshots.ts";

/** Returns up to which entry the log is dropped when the store durably holds everything up to entry 100. */
function keptWith(heldIndex: number): number {
  let kept = -1;
  const compaction = new LogCompaction({
    persister: {
      firstIndex: 1,
      lastIndex: 100,
      compact: ({ upTo }: { upTo: number }) => {
        kept = upTo;
        return false;
      },
    },
    store: { applied: { index: 100, term: 1 } },
    limits: { logTailEntries: 0, logTailBytes: 0 },
    heldIndex: () => heldIndex,
  } as unknown as LogCompactionOptions);
  for (let ticks = 0; ticks < 100; ticks++) compaction.tick();
  return kept;
}

/**
 * Returns the held index of a node whose store holds everything up to entry 70 in 1000 bytes. A member or a client
 * reads one snapshot.
 */
function heldBy(peer: string | undefined, logBytes: number): number {
  const { snapshots, open } = source(logBytes);
  open(70, peer);
  return snapshots.heldIndex;
}

function source(logBytes: number) {
  const store = {
    applied: { index: 0, term: 1 },
    scanDurable: () => ({ applied: store.applied, sequence: 60, bytes: 1000 }),
  };
  const replica = { store, machine: { featureLevel: 1 }, persister: { bytes: logBytes } };
  const snapshots = new Snapshots(
    { ...replica, clock: { monotonicMs: () => 0 }, config: { limits: defaultLimits } },
    () => undefined,
  );
  const open = (index, peer) => {
    store.applied = { index, term: 1 };
    snapshots.open(
      { source: {}, peer, answered: () => {}, refused: () => expect.unreachable() },
      false,
      1000,
    );
  };
  return { snapshots, open };
}

test("when many members fetch the state, the log is kept for the one with the oldest state", () => {
  const { snapshots, open } = source(5_000_000);
  for (const [index, peer] of [
    [70, "one"],
    [40, "two"],
    [90, "three"],
  ] as const)
    open(index, peer);
  expect(snapshots.heldIndex).toBe(40);
});

test("a log is dropped up to the durable state of the store, but not beyond the state that a member fetches", () => {
  expect(keptWith(Number.POSITIVE_INFINITY)).toBe(100);
  expect(keptWith(70)).toBe(70);
});

test("a member that fetches the state keeps the log from being dropped for a limited time, and a backup does not", () => {
  expect(heldBy("a member", 5_000_000)).toBe(70);
  expect(heldBy(undefined, 5_000_000)).toBe(Number.POSITIVE_INFINITY);
  expect(heldBy("a member", 10_000_000_000)).toBe(Number.POSITIVE_INFINITY);
});
