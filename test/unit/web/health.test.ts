import { expect, test } from "bun:test";
import { judgeCluster } from "../../../src/api/cluster-health.ts";
import { judge } from "../../../src/api/conditions.ts";
import { backupHealthOf, backupLagOf, restoreTestOf } from "../../../web/cluster/health.ts";

test("the last backup is the newest that any member knows", () => {
  const healthOf = (...backups) =>
    backupHealthOf({ self: "", nodes: backups.map((backup) => ({ address: "a", reachable: true, backup })) });
  const [everyMs, last] = [60_000, "name"];
  expect(healthOf(undefined)).toBeUndefined();
  expect(healthOf({ everyMs, ageMs: 1 })).toEqual({ tone: "warn", text: "None yet" });
  const old = { everyMs, ageMs: 180_000, last };
  expect(healthOf({ everyMs, ageMs: 1 }, old)).toEqual({ tone: "warn", text: "3 min ago, overdue" });
  expect(healthOf(old, { everyMs, ageMs: 5_000, last })).toEqual({ tone: "good", text: "5 s ago" });
});

test("the lag of the backup is the lowest among the members that know of saved changes", () => {
  const lagOf = (...backups) => backupLagOf({ nodes: backups.map((backup) => ({ backup })) });
  const started = { continuousMs: 5_000, lagMs: 1 };
  const late = { ...started, lagMs: 180_000, savedRevision: 7 };
  expect(lagOf(undefined, {})).toBeUndefined();
  expect(lagOf(started)).toEqual({ tone: "warn", text: "Nothing saved yet" });
  expect(lagOf(started, late)).toEqual({ tone: "warn", text: "3 min, overdue" });
  expect(lagOf(late, { ...late, lagMs: 5_000 })).toEqual({ tone: "good", text: "5 s" });
});

test("the restore test and the incidents of the backups are told as the saver knows them", () => {
  const statusOf = (backup) => ({
    nodes: [{ backup: { testEveryMs: 1 } }, { backup: { saver: "saving", ...backup } }],
  });
  const passed = { testEveryMs: 1, testAgeMs: 5_000, testDurationMs: 2_000 };
  expect([{}, { testEveryMs: 1 }].map((backup) => restoreTestOf(statusOf(backup))?.text)).toEqual([
    undefined,
    "None yet",
  ]);
  expect(restoreTestOf(statusOf(passed))).toEqual({
    tone: "good",
    text: expect.stringMatching(/^Passed 5.* ago in 2/),
  });
  const failed = statusOf({
    ...passed,
    testFailure: "f is gone",
    gap: "old",
    gapAgeMs: 90_000_000,
    fork: "g is foreign",
  });
  expect(restoreTestOf(failed)).toEqual({
    tone: "bad",
    text: expect.stringContaining("Failed, last passed 5"),
  });
  const conditions = judge({ found: {}, knowsLeader: true, backup: failed.nodes[1].backup });
  const leader = { ...failed.nodes[1], reachable: true, role: "leader", conditions };
  expect(judgeCluster([leader]).shared.map(({ message }) => message)).toEqual([
    expect.stringContaining("g is foreign"),
    "The restore test failed: f is gone",
  ]);
});
