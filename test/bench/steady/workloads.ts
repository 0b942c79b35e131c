/**
 * The workloads of `make bench NAME=steady`, in the form of shapes/shapes.ts. These steps exist only for etcd's client:
 *
 * - `update` reads a key and replaces it by a compare-and-put. One key in `largeEvery` has `largeBytes`, and one request in
 *   `listEvery` first lists all keys, in pages of `limit`.
 * - `compact` drops the history except for the last `back` revisions, and `defragment` asks each member in turn.
 * - `pause` waits for `ms`, and `probe` starts a small client that prints its latencies.
 */
import { fill, puts, shapes, step } from "../shapes/shapes.ts";

const compactions = 5;

/** Divides `writes` into parts. After each part, the history before that part is compacted, as Kubernetes does it. */
function withCompactions(writes, pauseMs = 0) {
  const count = writes.count / compactions;
  const part = [{ ...writes, count }, step("compact", { back: count }), step("pause", { ms: pauseMs })];
  return Array(compactions).fill(part).flat();
}

/** The store is overwritten once before the first round, so that each round pays for its share of the merges. */
function steady(keys, bytes, writes, pauseMs = 0) {
  return {
    once: [fill(keys, bytes), ...withCompactions(writes)],
    run: [step("probe"), ...withCompactions(writes, pauseMs)],
  };
}

/** Each round overwrites as many random keys as there are. */
const uniform = (callers, keys, bytes, pauseMs) =>
  steady(keys, bytes, puts(callers, keys, keys, bytes), pauseMs);

function updates(keys) {
  const mix = { bytes: 4000, largeEvery: 200, largeBytes: 200_000, listEvery: 2000, limit: 500 };
  return steady(keys, 4000, step("update", { callers: 32, count: keys, keys, ...mix }));
}

export const steadyWorkloads = {
  "steady-2k": (size) => uniform(32, 30_000 * size, 2000),
  "steady-20k": (size) => uniform(16, 10_000 * size, 20_000),
  "steady-200k": (size) => uniform(4, 1000 * size, 200_000),
  paused: (size) => uniform(16, 5000 * size, 20_000, 4500),
  hot: (size) => steady(100_000 * size, 4000, puts(32, 15_000 * size, 1000 * size, 4000)),
  updates: (size) => updates(10_000 * size),
  "put-small": (size) => ({
    once: [puts(64, 5000 * size, 10_000, 256)],
    run: [step("probe"), puts(64, 15_000 * size, 10_000, 256)],
  }),
  "put-1m": shapes["put-1m"],
  "delete-prefix": shapes["delete-prefix"],
  nightly: (size) => ({
    once: [fill(100_000 * size, 1000)],
    before: [fill(5000 * size, 500, 4)],
    run: [step("compact", { back: 0 }), step("defragment")],
  }),
};
