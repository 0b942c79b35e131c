import { assert } from "../../../../src/lib/assert.ts";
import { clients, machines, type Story } from "../story.ts";

export const snapshotFromUnknownLeader: Story = {
  title: "a new server fetches the state from a leader that it does not know",
  world: { machines: machines(4) },
  script(scene, [n1, n2, , n4]) {
    scene.elect(n1);
    scene.compactBeyond(1, [n1]);
    scene.join(n4, n2);
    scene.see(/n4 info: Fetching the state/);
    assert(scene.world.coreOf(n4).configuration.incoming.length === 0, "n4 knows no voter");
    scene.see(/n4 has the state/);
  },
};

function returnAfterCompaction(scene, [n1, n2, n3]) {
  scene.elect(n1);
  n3.kill();
  scene.compactBeyond(scene.stateOf(n3).last.index, [n1, n2]);
  scene.start(n3);
}

export const snapshotSourceDies: Story = {
  title: "a node fetches the state again after its source has died",
  script(scene, all) {
    returnAfterCompaction(scene, all);
    scene.see(/n3 info: Fetching the state/);
    all[0].kill();
    scene.see(/n3 info: Could not fetch the state/);
    scene.see(/n3 has the state/);
  },
};

export const powerCutAfterSnapshot: Story = {
  title:
    "a node starts after a power cut between the installation of a snapshot and the next write of its log",
  script(scene, all) {
    returnAfterCompaction(scene, all);
    scene.see(/n3 has the state/);
    all[2].cutPower("lost", true);
    scene.start(all[2]);
    scene.until("n3 runs again", () => all[2].holdsNode);
  },
};

export const snapshotOverLongerLog: Story = {
  title: "a deposed leader with watchers installs a snapshot that contradicts its longer log",
  world: { watchers: 4, clients: clients({ timeoutMs: 10_000 }) },
  script(scene, [n1, n2, n3]) {
    const [c1, c2] = scene.world.clients;
    scene.elect(n1);
    scene.put(c1);
    const { commit } = scene.stateOf(n1);
    scene.cut([n1, c1], [n2, n3, c2]);
    n1.process.soon(() => {
      for (let at = 0; at < 60; at++)
        void c1.run({ operation: "put", key: `k${at + 2}`, value: c1.newValue() });
    });
    scene.compactBeyond(commit, [n2, n3], 2000);
    assert(scene.stateOf(n1).last.index > scene.stateOf(n2).last.index, "the log of n1 is the longest");
    scene.world.net.healAll();
    scene.cut([c1], [n2, n3]);
    scene.see(/n1 has the state/);
    scene.put();
    scene.awaitInStep();
  },
};
