// Goal: one rule chooses the successor, and each trigger of the core follows it.
import { expect, test } from "bun:test";
import { chooseSuccessor } from "../../../src/raft/successor.ts";
import { Cluster } from "./cluster.ts";
import { n1, n2, n3 } from "./messages.ts";

test.each([
  ["the longer log", "fit 5, fit 6", {}, "b"],
  ["a fit voter that has the needed entry", "impaired 6, fit 5", {}, "b"],
  ["an impaired voter, if the fit one lags", "fit 4, impaired 6", {}, "b"],
  ["an impaired voter, if the other abstains", "abstains 6, impaired 4", {}, "b"],
  ["an impaired voter, if the fit one has failed", "fit 6, impaired 5", { failedTarget: "a" }, "b"],
  ["the failed target, if there is no other", "abstains 6, fit 6", { failedTarget: "b" }, "b"],
  ["nobody, if all abstain", "abstains 6, abstains 6", {}, undefined],
  ["a fit voter that lags, if it must be fit", "impaired 6, fit 4", { mustBeFit: true }, "b"],
  ["nobody, if it must be fit and none is", "impaired 6, abstains 6", { mustBeFit: true }, undefined],
])("the successor is %s", (_, voters, needs, expected) => {
  const candidates = voters.split(", ").map((voter, at) => {
    const [fitness, match] = voter.split(" ");
    return { id: "ab"[at], fitness, match: Number(match) };
  });
  expect(chooseSuccessor(candidates, { mustBeFit: false, index: 5, ...needs })).toBe(expected);
});

const triggers = {
  "a transfer": (cluster: Cluster) => cluster.run(n1, (raft) => raft.transferLeadership()),
  "a stalled store"(cluster: Cluster) {
    for (let ticks = 0; ticks < 45 && cluster.raft(n1).isLeader; ticks++) {
      cluster.raft(n1).reportStore(true);
      cluster.tick(n1);
      cluster.stabilize();
    }
  },
  "a slow disk"(cluster: Cluster) {
    for (let writes = 0; writes < 30 && cluster.raft(n1).isLeader; writes++) {
      cluster.propose(n1, "x");
      for (let ticks = 0; ticks < 5; ticks++) {
        cluster.stabilize([n1]);
        cluster.tick(n1);
      }
      cluster.stabilize();
    }
  },
};

test.each([
  ["a transfer", "impaired fit", n3],
  ["a transfer", "abstains impaired", n3],
  ["a transfer", "abstains abstains", n1],
  ["a stalled store", "impaired fit", n3],
  ["a stalled store", "abstains impaired", n3],
  ["a stalled store", "abstains abstains", undefined],
  ["a slow disk", "impaired fit", n3],
  ["a slow disk", "abstains impaired", n1],
])("after %s, with the followers %s, the leader is %s", (trigger, followers, expected) => {
  const fitnessOf = (id) => followers.split(" ")[[n2, n3].indexOf(id)];
  const cluster = new Cluster(3, { tuning: { fitnessOf } });
  cluster.elect(n1);
  triggers[trigger](cluster);
  cluster.stabilize();
  expect(cluster.ids.find((id) => cluster.raft(id).isLeader)).toBe(expected);
});
