import { expect, test } from "bun:test";
import { ClusterSpace } from "../../../../src/replica/space/cluster-space.ts";

test.each([
  ["asks the client to try again", 999, true, false],
  ["refuses after a second", 1000, true, true],
  ["refuses at once if they are down", 0, false, true],
])("a full leader whose peers have not reported their disks %s", (_, shortMs, areMet, refuses) => {
  const clusterSpace = new ClusterSpace({
    identity: { nodeId: "a" },
    reports: { all: new Map() },
    raft: { configuration: { incoming: ["a", "b", "c"], outgoing: [], learners: [] } },
    clock: { monotonicMs: () => 5000 + shortMs },
    peers: { isMet: () => areMet },
    space: { isShort: true, shortSinceMs: 5000, status: { missingBytes: 1 } },
    late: () => ({}),
  });
  expect(clusterSpace.refusalOf("data", "never") !== undefined).toBe(refuses);
});
