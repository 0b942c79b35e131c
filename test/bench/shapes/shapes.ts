/**
 * Shapes of work that a log-structured store finds hard. Each gets the factor of its size, and returns steps (steps.ts):
 * `once` prepares the cluster, `before` each round, and only `run` is measured.
 */

export const step = (kind, fields) => ({
  do: kind,
  prefix: "/registry/pods/",
  callers: 1,
  count: 1,
  first: 0,
  ...fields,
});

/** Leaves each key with that many versions. */
export function fill(keys, bytes, versions = 1, fields = {}) {
  const batch = Math.min(100, keys, 1e6 / bytes);
  return step("fill", { keys, bytes, batch, callers: 4, count: (versions * keys) / batch, ...fields });
}

/** Deletes all but `kept` of each hundred keys. */
const thin = (keys, kept, fields) =>
  step("thin", { keys, kept, batch: 100, callers: 4, count: keys / 100, ...fields });
export const puts = (callers, count, keys, bytes) => step("put", { callers, count, keys, bytes });
const lists = (count, rows, fields) => step("list", { count, rows, ...fields });
const gets = (kind, keys, fields) => step(kind, { callers: 64, count: 10_000, keys, rows: 1, ...fields });
/** Each burst of 16 puts waits until all watchers have the last one's events. */
const bursts = (watchers, fields) => [
  step("watch", { count: watchers, ...fields }),
  step("burst", { count: 50, batch: 16, keys: 100, bytes: 256 }),
];
const elsewhere = { prefix: "/registry/nodes/" };

/** Keys between those of the shape are changed and deleted, and their history stays. */
export const aging = [fill(20_000, 500, 3, { first: 5e8 }), thin(20_000, 0, { first: 5e8 })];

export const shapes = {
  "list-churned": (size) => ({ once: [fill(500, 500, 120 * size)], run: [lists(90, 500)] }),
  "list-node-leases": (size) => ({ once: [fill(5000, 500, 30 * size)], run: [lists(45, 5000)] }),
  "list-thinned": (size) => ({
    once: [fill(50_000 * size, 500), thin(50_000 * size, 4)],
    run: [lists(45, 2000 * size)],
  }),
  "list-all": (size) => ({ once: [fill(100_000 * size, 256)], run: [lists(6, 100_000 * size)] }),
  "list-keys": (size) => ({
    once: [fill(100_000 * size, 256)],
    run: [lists(6, 100_000 * size, { keysOnly: true })],
  }),
  "watch-resume": (size) => ({
    before: [fill(30_000, 256, 1, { batch: size, count: 30_000, callers: 64 }), fill(1000, 10, 1, elsewhere)],
    run: [step("resume", { ...elsewhere, keys: 1000, callers: 1000, count: 1000, back: 30_000 })],
  }),
  "put-1m": (size) => ({ run: [puts(4, 100 * size, 50 * size, 1e6)] }),
  "put-200k-far": (size) => ({ roundTripMs: 20, run: [puts(16, 300 * size, 100 * size, 200_000)] }),
  "put-20k": (size) => ({ run: [puts(16, 2000 * size, 1000 * size, 20_000)] }),
  "put-1000-callers": (size) => ({ run: [puts(1000, 15_000 * size, 10_000 * size, 256)] }),
  mutex: (size) => ({ run: [step("lock", { callers: 200 * size, count: 200 * size + 200 })] }),
  "watch-echo": (size) => ({ run: [step("echo", { count: 500, keys: 100, bytes: 500 * size })] }),
  "watch-bursts": (size) => ({ run: bursts(200 * size) }),
  "watch-bursts-shared": (size) => ({ run: bursts(200 * size, { isShared: true }) }),
  snapshot: (size) => ({ once: [fill(100_000 * size, 2000)], run: [step("snapshot")] }),
  "txn-100": (size) => ({ run: [fill(100_000 * size, 256)] }),
  "delete-prefix": (size) => ({
    before: [fill(200_000 * size, 100)],
    run: [step("clear", { rows: 200_000 * size })],
  }),
  "list-changing": (size) => ({
    once: [fill(2000, 500, 20 * size)],
    run: [step("update-and-list", { count: 100, keys: 2000, batch: 100, bytes: 500, rows: 2000 })],
  }),
  "list-backward": (size) => ({
    once: [fill(2000, 500, 20 * size)],
    run: [lists(90, 2000, { reverse: true })],
  }),
  "list-past": (size) => ({
    once: [fill(2000, 500, 20 * size)],
    run: [lists(90, 2000, { back: 200 * size })],
  }),
  "list-before-growth": (size) => ({
    once: [fill(500, 500), fill(40_000 * size, 100, 1, { first: 500 })],
    run: [lists(45, 500, { back: 400 * size })],
  }),
  "count-past": (size) => ({
    once: [fill(20_000 * size, 200, 2), thin(20_000 * size, 50)],
    run: [step("count", { count: 45, rows: 20_000 * size, back: 200 * size })],
  }),
  "get-past": (size) => ({
    once: [fill(100, 500, 400 * size)],
    run: [gets("get", 100, { back: 200 * size })],
  }),
  "get-deleted": (size) => ({
    once: [fill(30_000 * size, 500), thin(30_000 * size, 0)],
    run: [gets("get", 30_000 * size, { rows: 0 })],
  }),
  "short-lists": (size) => ({ once: [fill(30_000 * size, 500, 2)], run: [gets("seek", 30_000 * size)] }),
  "list-beside-large": (size) => ({
    once: [
      fill(30 * size, 1e6, 1, { prefix: "/registry/secrets/" }),
      fill(20, 100),
      fill(30 * size, 1e6, 1, elsewhere),
    ],
    run: [lists(2000, 20, { callers: 16 })],
  }),
  "compare-range": (size) => ({ once: [fill(1000, 500, 40 * size)], run: [step("compare", { count: 100 })] }),
  "watch-replay": (size) => ({
    once: [fill(500, 500, 80 * size)],
    run: [step("replay", { count: 2, back: 400 * size - 1, rows: 40_000 * size })],
  }),
  "watch-replay-wide": (size) => ({
    once: [fill(5000, 1000, 10 * size)],
    run: [step("replay", { count: 2, back: 500 * size - 1, rows: 50_000 * size })],
  }),
  "watch-replay-long": (size) => ({
    once: [puts(64, 50_000 * size, 5000, 1000)],
    run: [step("replay", { count: 1, back: 50_000 * size - 1, rows: 50_000 * size })],
  }),
};
