import { assert } from "../../../../src/lib/assert.ts";
import { five, type Story } from "../story.ts";

export const oldTermWon: Story = {
  title: "a paused candidate wins an old term, and may lack entries that were committed in later terms",
  script(scene, [n1, n2, n3]) {
    const { net } = scene.world;
    scene.elect(n1);
    for (const { name } of [n1, n3]) net.clog(name, n2.name, 20);
    scene.begin({ kind: "transfer", to: n2.place });
    scene.see(/n3→n2 request-vote-reply term \d+ granted/);
    scene.wait(10);
    n2.pause(1000);
    const { term, last } = scene.stateOf(n2);
    scene.until(
      "a later term has commits",
      () => scene.stateOf(n3).term > term && scene.stateOf(n3).commit > last.index,
    );
    scene.cut([n2], [n1.isLeader ? n1 : n3], "hold");
    scene.see(new RegExp(`n2 info: \\w+ candidate→leader term ${term}\\b`));
  },
};

export const lateLossOfConnection: Story = {
  title: "the late loss of a connection to an earlier process does not end the leadership of the present one",
  script(scene, [n1, n2, n3]) {
    const { net } = scene.world;
    scene.elect(n2);
    net.cut(n3.name, n1.name, "hold");
    n1.cutPower("kept", false);
    scene.start(n1);
    scene.see(/n1→n2 heartbeat-reply/);
    scene.begin({ kind: "transfer", to: n1.place });
    scene.until("n1 leads", () => n1.isLeader);
    const { term } = scene.stateOf(n1);
    net.heal(n3.name, n1.name);
    scene.see(/n3 debug: the connection from n1:.* the node has started again/);
    scene.wait(2000);
    assert(n1.isLeader && scene.stateOf(n1).term === term, "n1 still leads in its term");
  },
};

export const staleLeader: Story = {
  title: "a replaced leader that still gets old replies confirms no read, neither its own nor its follower's",
  world: five,
  script(scene, [n1, n2, ...majority]) {
    const { net, clients } = scene.world;
    scene.elect(n1);
    scene.cut([clients[0]], [n1, ...majority]);
    scene.get(clients[0]);
    for (const { name } of majority) for (const old of [n1, n2]) net.clog(name, old.name, 200);
    scene.wait(500);
    scene.begin({ kind: "transfer", to: majority[0].place });
    scene.until(
      "n3 has committed in a later term",
      () => scene.stateOf(majority[0]).commit > scene.stateOf(n1).last.index,
    );
    const { indexesAsked } = scene.world.coverage;
    const reads = clients.map((client) => scene.send(client, "get"));
    scene.wait(60);
    assert(
      n1.isLeader && scene.world.coverage.indexesAsked > indexesAsked,
      "n1 is asked while it still leads",
    );
    for (const read of reads) read();
  },
};

export const readsAtLaggingFollower: Story = {
  title: "a read at a lagging follower sees a write that has ended just before, also under a new leader",
  script(scene, [n1, n2, n3]) {
    const [c1] = scene.world.clients;
    scene.cut([c1], [n1, n2]);
    for (const leader of [n1, n2]) {
      scene.elect(leader);
      scene.get(c1);
      scene.world.net.clog(leader.name, n3.name, 100);
      const earlier = scene.send(c1, "get");
      scene.wait(10);
      scene.put();
      assert(scene.stateOf(n3).applied < scene.stateOf(leader).commit, "n3 lacks the write");
      scene.get(c1);
      earlier();
    }
  },
};

export const forwardedToOldLeader: Story = {
  title: "a forwarded write that reaches a replaced leader is not forwarded again",
  script(scene, [n1, n2, n3]) {
    const { net, clients } = scene.world;
    scene.elect(n1);
    scene.cut([clients[0]], [n1, n2]);
    scene.put(clients[0]);
    net.cut(n3.name, n1.name, "hold");
    const { forwarded } = scene.world.coverage;
    const write = scene.send(clients[0], "put");
    scene.until("n3 forwards the write", () => scene.world.coverage.forwarded > forwarded);
    scene.begin({ kind: "transfer", to: n2.place });
    scene.until("n1 follows n2", () => scene.stateOf(n1).leader === scene.stateOf(n2).id);
    net.heal(n3.name, n1.name);
    assert(write() === "ok", "the write succeeds");
  },
};
