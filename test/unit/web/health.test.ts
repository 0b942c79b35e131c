import { expect, test } from "bun:test";
import { backupHealthOf, backupLagOf, nodeHealthOf } from "../../../web/cluster/health.ts";

test("a member that is behind is not healthy, also while the leader does not know its lag", () => {
  const node = { address: "b:1", reachable: true, leader: "a:1" };
  const status = { self: "", nodes: [node] };
  expect(nodeHealthOf(status, node).text).toBe("Healthy");
  expect(nodeHealthOf(status, { ...node, behind: "It has not caught up" }).text).toBe("Catching up");
});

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
