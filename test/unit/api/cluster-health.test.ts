import { expect, test } from "bun:test";
import { judgeCluster, judgeMember } from "../../../src/api/cluster-health.ts";

const follower = { nodeId: "b", address: "b:1", reachable: true, term: 1, leader: "a:1" };
const leader = { ...follower, nodeId: "a", address: "a:1", role: "leader", followers: [follower] };
const silent = (address: string) => ({ address, reachable: false });
const remedyOfLast = (...nodes) => judgeMember(nodes.at(-1), judgeCluster(nodes)).conditions[0].remedy;

test("a silent address is to be removed from the lists only if all members have answered", () => {
  expect(remedyOfLast(leader, follower, silent("removed:1"))).toContain("Remove this address");
  expect(remedyOfLast(leader, silent("b:1"))).toContain("Start the server");
  expect(remedyOfLast(leader, silent("another-name-of-b:1"))).toContain("Start the server");
  expect(remedyOfLast({ ...leader, reserved: [{ address: "c:1" }] }, follower, silent("c:1"))).toContain(
    "Start the",
  );
});
