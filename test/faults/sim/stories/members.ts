import { assert } from "../../../../src/lib/assert.ts";
import { supportedLevel, testLevel } from "../../../../src/wire/feature-level.ts";
import { finalizeAfterMs } from "../level-checker.ts";
import { forEver } from "../scene.ts";
import { busyClients, clients, five, machines, type Story } from "../story.ts";

export const joinAfterLeaderDied: Story = {
  title: "a new server joins although the leader that it was sent to has died",
  world: { machines: machines(4) },
  script(scene, [n1, n2, , n4]) {
    scene.elect(n1);
    scene.join(n4, n2);
    scene.see(/n4 info: waiting to join through n2/);
    n1.kill();
    scene.see(/n4 info: waiting to join through n1/);
    scene.until("n4 has joined", () => n4.holdsNode);
  },
};

export const removalBeforeFirstEntry: Story = {
  title: "a new server ends when it is removed before it has received any entry",
  world: { machines: machines(4) },
  script(scene, [n1, n2, n3, n4]) {
    scene.elect(n1);
    scene.world.net.loseName([n1.name, n2.name, n3.name], n4.name);
    scene.join(n4, n2);
    scene.until("n4 has joined", () => n4.holdsNode);
    scene.wait(10_000);
    assert(scene.stateOf(n4).last.index === 0, "the leader has not reached n4");
    assert(scene.count(/n4 info: waiting to join/) <= 2, "n4 does not log each of its requests");
    scene.begin({ kind: "remove", target: n4.place });
    scene.see(/n4 has ended: .*was removed from the cluster/);
  },
};

export const transferWhileJoint: Story = {
  title: "a leader ends a joint configuration after its transfer of the leadership has failed",
  world: { machines: machines(6), founders: 5 },
  script(scene, [n1, n2, n3]) {
    scene.elect(n1);
    const core = scene.world.coreOf(n1);
    const isJoint = () => core.configuration.outgoing.length > 0;
    scene.begin({ kind: "replace", target: n2.place });
    scene.until("the configuration is joint", isJoint);
    n3.pause(1000);
    n1.process.soon(() => core.transferLeadership(scene.stateOf(n3).id));
    scene.until(
      "it is committed during the transfer",
      () => isJoint() && core.isSettled && core.isTransferring,
    );
    const { events } = scene.world;
    scene.until("n1 ends the joint configuration", () => {
      assert(scene.world.events < events + 1000, "n1 does not retry in a busy loop");
      return n1.isLeader && !isJoint();
    });
  },
};

export const removalBesideDeadVoter: Story = {
  title: "no voter is removed if the remaining majority would need a dead one",
  script(scene, [n1, n2, n3]) {
    scene.elect(n1);
    n3.kill();
    scene.wait(5000);
    scene.begin({ kind: "remove", target: n2.place });
    scene.see(/operator: tries again after: .*only 1 of the 2 voters after the change can be reached/);
  },
};

export const unsyncedIdentity: Story = {
  title:
    "a founder keeps a cluster id that it has told, although it was killed before it synced the file's name",
  world: { isFormationDisturbed: true },
  script(scene, [, n2]) {
    scene.until("n2 runs", () => n2.isUp);
    n2.disk.stopAt("rename data/identity", 0, () => n2.disk.stopAt("sync-directory", 0, () => n2.kill()));
    scene.until("n2 is killed before the sync", () => !n2.isUp);
    scene.start(n2);
    scene.see(/n1 info: the cluster \w+ is formed/);
    assert(!n2.holdsNode, "n2 has not stored its identity again");
    n2.cutPower("lost", true);
    scene.start(n2);
    scene.until("n2 is a member", () => n2.holdsNode);
  },
};

export const twoProposals: Story = {
  title: "two founders that cannot reach each other propose clusters to the third, and one cluster is formed",
  world: { isFormationDisturbed: true, startsMs: [0, 0, 0] },
  script(scene, [n1, n2, n3]) {
    scene.cut([n1], [n2]);
    scene.wait(2000);
    const proposers = new Set();
    for (const machine of [n1, n2])
      machine.disk.stopAt("rename data/identity", 0, () => {
        proposers.add(machine);
        scene.world.net.cut(machine.name, n3.name, "hold");
      });
    scene.until("both have proposed", () => proposers.size === 2);
    scene.wait(250);
    for (const { name } of [n1, n2]) scene.world.net.heal(name, n3.name);
    scene.until("n3 is a member", () => n3.holdsNode);
  },
};

export const emptiedBeforeClaim: Story = {
  title: "a machine that was emptied before it claimed a voter counts among the survivors",
  world: { machines: machines(4), reservations: "by address", survivors: [3, 0, 1, 2] },
  script(scene, [n1, , , n4]) {
    scene.elect(n1);
    scene.begin({ kind: "join", isPromoted: true });
    scene.until("n4 runs", () => n4.isUp);
    scene.begin({ kind: "wipe", target: n4.place, forMs: forEver });
    scene.until("the emptied n4 has claimed its voter", () => n4.isWiped && n4.holdsNode);
    return () => scene.until("n4 votes", () => n4.isUp && scene.world.coverage.claimedVoters === 1);
  },
};

export const oldServerJoins: Story = {
  title: "a server that is too old to join ends, also if its machine is upgraded meanwhile",
  world: { machines: [...machines(3, { level: testLevel }), ...machines(1, { level: supportedLevel })] },
  script(scene, [n1, , , n4]) {
    scene.elect(n1);
    scene.join(n4, n1);
    scene.see(/n4 error: Cannot join/, () => n4.upgrade());
    scene.until("the old process has ended", () => scene.count(/n4 has ended: LEVEL/));
    scene.until("the new process has joined", () => n4.holdsNode);
  },
};

export const oldLearnerStays: Story = {
  title: "a learner with the old build holds the level back after all voters were upgraded",
  world: { machines: machines(4, { level: supportedLevel }) },
  script(scene, [n1, n2, n3, n4]) {
    scene.elect(n1);
    scene.join(n4, n1);
    scene.until("n4 has joined", () => n4.holdsNode);
    for (const { place } of [n1, n2, n3]) {
      scene.begin({ kind: "upgrade", target: place, forMs: 100 });
      scene.wait(1000);
    }
    scene.wait(3 * finalizeAfterMs);
  },
};

export const twoCopies: Story = {
  title: "two copies of a directory do not evict the connections of its original",
  world: { clients: busyClients },
  script(scene, [n1, n2]) {
    scene.elect(n1);
    const losses = scene.count(/n2 \w+: Lost the connection/);
    for (const forMs of [300, 400]) scene.begin({ kind: "copy-beside", target: n2.place, forMs });
    scene.see(/x2 starts/);
    scene.wait(3000);
    assert(n1.twinsSeen > 0, "the copies have reached the leader");
    assert(scene.count(/n2 \w+: Lost the connection/) === losses, "n2 has kept its connections");
  },
};

const byUrl = { ...five, peerPort: 6001, reservations: "by URL" };

/** Whether `leader` lists the machine's member with the machine's present peer URL. */
function isListed(scene, leader, machine): boolean {
  const { list } = leader.server.services.member.membership;
  return list.find(({ nodeId }) => nodeId === scene.stateOf(machine).id).peerUrls?.[0] === machine.peerUrl;
}

export const moveToLostMember: Story = {
  title: "a member moves to the peer URL of a member that has lost its disk",
  world: byUrl,
  script(scene, [n1, n2, n3]) {
    scene.elect(n1);
    scene.until("both have peer URLs", () => isListed(scene, n1, n2) && isListed(scene, n1, n3));
    scene.begin({ kind: "wipe", target: n3.place, forMs: forEver });
    scene.begin({ kind: "swap", target: n2.place, other: n3.place, forMs: 100 });
    assert(n3.isWiped && !isListed(scene, n1, n2), "n2 is at the address of the emptied n3");
    scene.until("n2 has its new peer URL", () => isListed(scene, n1, n2));
  },
};

export const grownClusterLosesDisk: Story = {
  title: "a grown cluster whose files list one server each stays one cluster when a disk is lost",
  world: { machines: machines(3), founders: 1, hasListsOfOne: true, clients: [...clients(), busyClients[0]] },
  script(scene, all) {
    const { operator, plan, net } = scene.world;
    const [newcomer, steady] = scene.world.clients;
    const voters = () =>
      scene.world.coreOf(all.find(({ isLeader }) => isLeader) ?? all[0]).configuration.incoming;
    for (const count of [2, 3]) {
      scene.begin({ kind: "join", isPromoted: true });
      scene.until(`the cluster has ${count} voters`, () => operator.isIdle && voters().length === count);
    }
    // The seeds go through each server as the one that loses its disk, both as the leader and as a follower.
    const lost = all[plan.seed % 3];
    const others = all.filter((machine) => machine !== lost);
    if (!(plan.seed % 2 === 0 ? lost : others[0]).isLeader)
      scene.begin({ kind: "transfer", to: (plan.seed % 2 === 0 ? lost : others[0]).place });
    scene.until("the leadership has moved", () => operator.isIdle);
    scene.put(steady);
    lost.loseDiskAndCluster();
    scene.start(lost);
    scene.see(new RegExp(`${lost.name} info: created a new, empty database`));
    scene.wait(3000);
    // A client that has never met the real cluster, and cannot reach it, has no defence of its own.
    scene.cut([newcomer], others);
    assert(scene.send(newcomer, "put")() !== "ok", "no second cluster acknowledges a put");
    net.healAll();
    scene.get(steady);
    // The remedy: the directory is moved aside, and the server joins in the place of its old member.
    lost.kill();
    lost.isForeign = false;
    operator.readmit(lost);
    scene.until("the server votes again", () => operator.isIdle && lost.holdsNode);
    scene.until(
      "it has replaced its old member",
      () => voters().length === 3 && voters().includes(scene.stateOf(lost).id),
    );
  },
};
