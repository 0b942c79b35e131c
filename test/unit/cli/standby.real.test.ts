import { expect, test } from "bun:test";
import { judge } from "../../../src/api/conditions.ts";
import { nodeStatusOf } from "../../../src/api/status.ts";
import { verdictOn } from "../../../src/cli/status/health.ts";
import { statusTable } from "../../../src/cli/status/status.ts";

const other = { kind: "kvraft", clusterId: "c1", address: "kvraft://a:1" };
const following = { role: "following", epoch: 0, other, lagMs: 120, bridgeMs: 600_000 };
function nodeOf(address, role, fields) {
  const conditions = judge({ found: {}, knowsLeader: true, ...fields });
  return nodeStatusOf(
    address,
    JSON.stringify({ nodeId: address, role, term: 2, leader: "b:1", conditions, ...fields }),
  );
}
const notesOf = (nodes) => statusTable(nodes, true).split("\n\n")[1].replaceAll("\n  ", " ").split("\n");

test("the leader's lag counts, and a halt is told once", () => {
  const trouble = { kind: "halted", text: "The standby has \x1b[2Jhalted" };
  const fields = (lagMs) => ({ standby: { ...following, lagMs, trouble } });
  const nodes = [nodeOf("b:2", "follower", fields(90_000)), nodeOf("b:1", "leader", fields(120))];
  expect(notesOf(nodes)).toEqual([
    "standby of kvraft://a:1 (cluster c1): halted, lag 0.2s, can catch up after an outage of up to 10m",
    "The standby has ?[2Jhalted",
    expect.stringMatching(/^StandbyHalted: Remove the cause\. .* move their data directories aside/),
  ]);
  expect(verdictOn(nodes)).toMatchObject({ health: "degraded", problems: ["The standby has ?[2Jhalted"] });
});

test("a source shows each standby once, with the least lag that a member knows", () => {
  const seen = (clusterId, lagMs) => ({
    clusterId,
    address: `kvraft://${clusterId}:1`,
    lagMs,
    silentMs: lagMs,
  });
  const source = (...standbys) => ({ standby: { role: "primary", epoch: 0, standbys } });
  const nodes = [
    nodeOf("b:1", "leader", source(seen("x", 60_000), seen("y", 30_000))),
    nodeOf("b:2", "follower", source(seen("x", 300))),
    nodeOf("b:3", "follower", { standby: { role: "primary", epoch: 0, bridgeMs: 600_000 } }),
    nodeOf("b:4", "follower", {}),
  ];
  expect(notesOf(nodes)).toEqual([
    "followed by kvraft://x:1 (cluster x): lag 0.3s; it can catch up after an outage of up to 10m",
    "followed by kvraft://y:1 (cluster y): lag 30s, silent for 30s; it can catch up after an outage of up to 10m",
  ]);
});

test.each([
  ["healthy", { standby: following }],
  ["degraded", { standby: { ...following, lagMs: 11_000 } }],
  ["degraded", { standby: following, reserved: [{ nodeId: "n", address: "b:2", role: "voter" }] }],
])("a standby is %s with %j", (health, fields) => {
  expect(verdictOn([nodeOf("b:1", "leader", fields)]).health).toBe(health);
});
