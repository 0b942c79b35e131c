import { expect, test } from "bun:test";
import { Snapshots } from "../../../src/service/snapshots.ts";

test.each([
  ["runs at its limit on an idle server", 0.5, false, 256],
  ["gets a sixth of the time beside writes", 0.5, true, 83],
  ["keeps 32 MiB/s beside writes, if its pieces are slow to read", 4, true, 32],
])("a transfer %s", (_, readMs, hasWrites, mebibytesPerSecond) => {
  let [nowMs, timer, pieces] = [0, undefined, 0];
  const clock = { monotonicMs: () => nowMs, after: (ms, run) => (timer = { ms, run }) };
  const applied = { index: 0, term: 1 };
  const rows = new Uint8Array(256 * 1024);
  const read = () => {
    nowMs += readMs;
    if (hasWrites) applied.index++;
    return rows;
  };
  const store = { applied, scanDurable: () => ({ applied, read }) };
  const replica = { store, driver: { applied }, machine: { featureLevel: 6 } };
  const snapshots = new Snapshots(
    { ...replica, clock, config: { limits: { transferBytesPerSecond: 256 * 2 ** 20 } } },
    () => undefined,
  );
  snapshots.open({ peer: "1", answered() {} }, false, 1000);
  for (let asked = 0; nowMs < 1000; timer.run()) {
    while (asked < pieces + 4) snapshots.read({ peer: "1", answered: () => pieces++ }, 1, asked++);
    nowMs += timer.ms;
  }
  expect(Math.abs(pieces / 4 - mebibytesPerSecond)).toBeLessThan(2);
});
