import { assert } from "../../../../src/lib/assert.ts";
import { forEver, type Scene } from "../scene.ts";
import type { SimMachine } from "../sim-machine.ts";
import { clients, five, machines, type Story, smallLimits } from "../story.ts";

/** Clients wait for a slow link, and the log keeps large entries for a follower that is behind. */
const patient = {
  clients: clients({ timeoutMs: 35_000 }),
  limits: {
    ...smallLimits,
    memtableBytes: 1 << 22,
    segmentBytes: 1 << 22,
    logTailEntries: 1000,
    valueBytes: 1 << 20,
  },
};
const two = { machines: machines(2), founders: 2 };

const on = ({ place }: SimMachine, direction = "out") => ({ target: place, direction, forMs: forEver });
const hole = (machine, direction?) => ({ kind: "mtu-hole", packetBytesMax: 1400, ...on(machine, direction) });
/** 7 kB/s, with pauses that are longer than the silence of a dropped flow. */
const throttle = (machine) => ({ kind: "throttle", bytes: 6300, everyMs: 900, ...on(machine) });
const firewall = (machine, direction) => ({ kind: "firewall", isReset: true, ...on(machine, direction) });

const codesOf = (machine: SimMachine) => machine.server.monitor.conditions().map(({ code }) => code);
const isReady = (machine: SimMachine) => machine.server.monitor.checks("ready").every(({ isOk }) => isOk);

/** Returns a function that asserts that the machine has led all the time. */
function pin(scene: Scene, leader: SimMachine): () => void {
  const { term } = scene.stateOf(leader);
  return () =>
    assert(leader.isLeader && scene.stateOf(leader).term === term, `${leader.name} stays the leader`);
}

/** Sends a put whose client gives up soon. Its entry stays in the leader's log. */
function putOnce(scene: Scene, leader: SimMachine, bytes: number): void {
  const [client] = scene.world.clients;
  const { index } = scene.stateOf(leader).last;
  scene.send(client, "put", bytes);
  scene.until("the put is in the log", () => scene.stateOf(leader).last.index > index);
  scene.cut([client], scene.world.machines);
}

function awaitSuccessor(scene: Scene, old: SimMachine, msMax: number): void {
  const { commit } = scene.stateOf(old);
  const others = scene.world.machines.filter((each) => each !== old);
  const hasTakenOver = (each) => each.isLeader && scene.stateOf(each).commit > commit;
  scene.until("another member leads and commits", () => others.some(hasTakenOver), msMax);
  scene.put();
}

export const holeAtLeader: Story = {
  title: "a leader whose large packets are lost steps down, and lets another member win",
  script(scene, [n1]) {
    scene.elect(n1);
    scene.begin(hole(n1));
    scene.put();
    putOnce(scene, n1, 2000);
    awaitSuccessor(scene, n1, 9000);
  },
};

export const holeAtAcceptingLeader: Story = {
  title: "a leader that sends on accepted connections also steps down if its large packets are lost",
  script(scene, [n1]) {
    scene.elect(n1);
    scene.begin({ ...firewall(n1, "out"), isReset: false });
    scene.world.net.resetDialledBy(n1.name);
    scene.wait(1000);
    scene.begin(hole(n1));
    putOnce(scene, n1, 2000);
    awaitSuccessor(scene, n1, 9000);
  },
};

export const holeBetweenSites: Story = {
  title: "if large packets do not pass between two sites, the site with a majority takes over",
  world: five,
  script(scene, [n1, n2, ...majority]) {
    scene.elect(n1);
    for (const near of [n1, n2])
      for (const far of majority) scene.world.net.impair(near.name, far.name, { packetBytesMax: 1400 });
    putOnce(scene, n1, 2000);
    scene.until("the larger site leads", () => majority.some(({ isLeader }) => isLeader), 20_000);
    scene.put();
  },
};

export const holeWithoutSuccessor: Story = {
  title: "a leader of two whose large packets are lost stays, serves reads, and reports the fault",
  world: two,
  script(scene, [n1]) {
    scene.elect(n1);
    const assertLeads = pin(scene, n1);
    scene.begin(hole(n1));
    putOnce(scene, n1, 2000);
    scene.wait(30_000);
    assertLeads();
    scene.get(scene.world.clients[1]);
    assert(
      codesOf(n1).includes("ReplicationBlocked") && !isReady(n1),
      "n1 reports that its entries are lost",
    );
    scene.world.net.healAll();
    scene.until("the report ends", () => codesOf(n1).length === 0, 8000);
  },
};

export const holeWithoutElection: Story = {
  title: "a leader that has stepped down in vain leads again, and waits longer the next time",
  script(scene, [n1, n2, n3]) {
    scene.elect(n1);
    scene.cut([n2], [n3]);
    scene.begin(hole(n1));
    putOnce(scene, n1, 2000);
    const ledMs = [0, 1, 2].map(() => {
      scene.until("n1 leads", () => scene.world.coreOf(n1).isLeader, 5000);
      const startMs = scene.world.timeline.nowMs;
      scene.see(/n1 warn: This node gives up the leadership, because its entries have reached no quorum/);
      return scene.world.timeline.nowMs - startMs;
    });
    assert(ledMs[1] > 10_000 && ledMs[2] > 20_000, `n1 waits longer each time: ${ledMs}`);
  },
};

export const holeAtFollower: Story = {
  title: "a follower that gets no large packets unseats no leader, and is not ready",
  world: patient,
  script(scene, [n1, , n3]) {
    scene.elect(n1);
    const assertLeads = pin(scene, n1);
    scene.begin(hole(n3, "in"));
    scene.put(undefined, 2000);
    scene.wait(12_000);
    assertLeads();
    assert(isReady(n1) && !isReady(n3), "only n3 is not ready");
    scene.world.net.healAll();
    scene.until("n3 is ready", () => isReady(n3), 8000);
  },
};

export const throttledLeader: Story = {
  title: "a large entry crosses a throttled link once, and its leader stays",
  world: patient,
  script(scene, [n1]) {
    scene.elect(n1);
    const assertLeads = pin(scene, n1);
    scene.begin(throttle(n1));
    const { commit } = scene.stateOf(n1);
    putOnce(scene, n1, 100_000);
    scene.wait(8000);
    assert(
      codesOf(n1).join() === "CommitStalled" && isReady(n1),
      "n1 is ready, and reports that writes wait",
    );
    scene.until("the entry is committed", () => scene.stateOf(n1).commit > commit, 10_000);
    scene.put();
    assertLeads();
  },
};

export const leaderBehindLongQueue: Story = {
  title: "a connection stays while entries arrive on it, although a round trip takes longer than a silence",
  world: {
    ...patient,
    timings: { tickMs: 10, heartbeatMs: 100, electionMinMs: 2000, electionMaxMs: 2500, diskStallMs: 5000 },
  },
  script(scene, [n1]) {
    scene.elect(n1);
    const assertLeads = pin(scene, n1);
    scene.wait(1000);
    scene.begin({ kind: "slow-network", delayMs: 350, forMs: forEver });
    scene.begin(throttle(n1));
    const { commit } = scene.stateOf(n1);
    putOnce(scene, n1, 100_000);
    scene.until("the entry is committed", () => scene.stateOf(n1).commit > commit, 30_000);
    assert(scene.count(/n1 info: Lost the connection/) === 0, "n1 replaces no connection");
    assertLeads();
  },
};

export const entryRestartsTwice: Story = {
  title: "a leader stays if a large entry on a slow link has to start again twice",
  world: patient,
  script(scene, [n1]) {
    scene.elect(n1);
    const assertLeads = pin(scene, n1);
    scene.begin({ kind: "throttle", bytes: 1500, everyMs: 100, ...on(n1) });
    const { commit } = scene.stateOf(n1);
    putOnce(scene, n1, 100_000);
    for (const _ of [1, 2]) {
      scene.wait(2000);
      scene.begin({ kind: "reset", target: n1.place });
    }
    scene.until("the entry is committed", () => scene.stateOf(n1).commit > commit, 20_000);
    assertLeads();
  },
};

export const smallEntriesOnSlowLink: Story = {
  title: "many small entries on a throttled link unseat no leader",
  world: patient,
  script(scene, [n1]) {
    scene.elect(n1);
    const assertLeads = pin(scene, n1);
    scene.begin(throttle(n1));
    const puts = Array.from({ length: 150 }, () => {
      scene.wait(5);
      return scene.send(scene.world.clients[0], "put", 500);
    });
    for (const put of puts) assert(put() === "ok", "each put succeeds");
    assertLeads();
  },
};

export const hangingFollowers: Story = {
  title: "followers whose disks hang unseat no leader, also when its connections are reset meanwhile",
  world: patient,
  script(scene, [n1, ...followers]) {
    scene.elect(n1);
    const assertLeads = pin(scene, n1);
    for (const { place } of followers) scene.begin({ kind: "disk-hang", target: place, forMs: 25_000 });
    const put = scene.send(scene.world.clients[0], "put", 20_000);
    scene.wait(10_000);
    scene.begin({ kind: "reset", target: n1.place });
    scene.wait(12_000);
    assert(
      codesOf(n1).join() === "CommitStalled" && isReady(n1),
      "n1 is ready, and reports that writes wait",
    );
    assert(put() === "ok", "the put succeeds");
    assertLeads();
  },
};

export const slowFollowers: Story = {
  title: "followers whose writes take seconds unseat no leader",
  world: patient,
  script(scene, [n1, ...followers]) {
    scene.elect(n1);
    const assertLeads = pin(scene, n1);
    for (const { place } of followers)
      scene.begin({ kind: "disk-slow", target: place, writeMs: 8000, forMs: 30_000 });
    for (let puts = 0; puts < 3; puts++) scene.put(undefined, 20_000);
    assertLeads();
  },
};

export const acceptingLeader: Story = {
  title: "a leader that cannot dial stays, also on a throttled link and while the followers' disks hang",
  world: patient,
  script(scene, [n1, ...followers]) {
    scene.elect(n1);
    const assertLeads = pin(scene, n1);
    scene.begin({ ...firewall(n1, "out"), isReset: false });
    scene.world.net.resetDialledBy(n1.name);
    scene.wait(1000);
    for (const { place } of followers) scene.begin({ kind: "disk-hang", target: place, forMs: 12_000 });
    scene.put();
    scene.begin(throttle(n1));
    scene.put(undefined, 60_000);
    assertLeads();
  },
};

export const followerCannotDial: Story = {
  title: "a restarted follower that cannot dial the leader is not ready, and the leader stays",
  script(scene, [n1, , n3]) {
    scene.elect(n1);
    const assertLeads = pin(scene, n1);
    scene.begin({ ...firewall(n1, "in"), isReset: false });
    n3.kill();
    scene.start(n3);
    scene.wait(3000);
    assert(isReady(n3), "a short failure to dial does not count");
    scene.until("n3 is not ready", () => codesOf(n3).join() === "ForwardingBlocked" && !isReady(n3), 5000);
    assert(n3.server.monitor.isWorking, "the start of n3 is complete");
    scene.wait(10_000);
    assertLeads();
    scene.world.net.healAll();
    scene.until("n3 is ready", () => isReady(n3), 3000);
  },
};

export const nobodyCanDialLeader: Story = {
  title: "a leader that no follower can dial hands over, once",
  script(scene, all) {
    const [n1] = all;
    scene.elect(n1);
    scene.begin(firewall(n1, "in"));
    const startMs = scene.world.timeline.nowMs;
    scene.see(/n1 warn: This node gives up the leadership in favour of \S+, because no voter can connect/);
    awaitSuccessor(scene, n1, 8000 - (scene.world.timeline.nowMs - startMs));
    const assertLeads = pin(
      scene,
      all.find(({ isLeader }) => isLeader),
    );
    scene.wait(20_000);
    assertLeads();
    assert(all.every(isReady), "all members are ready");
  },
};

export const holeBeforeLeader: Story = {
  title: "a leader that large requests do not reach hands over",
  script(scene, [n1, n2, n3]) {
    const [c1, c2] = scene.world.clients;
    scene.elect(n1);
    scene.begin(hole(n1, "in"));
    scene.cut([c1], [n1, n3]);
    scene.cut([c2], [n1, n2]);
    const puts = [c1, c2].map((client) => scene.send(client, "put", 2000));
    scene.wait(2000);
    for (const put of puts) put();
    scene.until("another member leads", () => n2.isLeader || n3.isLeader, 6000);
    for (const client of [c1, c2]) scene.put(client, 2000);
  },
};

export const entryRestartsForEver: Story = {
  title: "a leader steps down if its connections end again and again in the middle of a large entry",
  world: patient,
  script(scene, [n1]) {
    scene.elect(n1);
    scene.begin({ kind: "throttle", bytes: 1500, everyMs: 100, ...on(n1) });
    putOnce(scene, n1, 100_000);
    scene.begin({ kind: "flap", target: n1.place, everyMs: 3000, forMs: forEver });
    awaitSuccessor(scene, n1, 20_000);
  },
};

export const holeAtOnlyFollower: Story = {
  title: "a leader stays if its only running follower loses its large requests",
  script(scene, [n1, n2, n3]) {
    const [c1, c2] = scene.world.clients;
    scene.elect(n1);
    const assertLeads = pin(scene, n1);
    n3.kill();
    scene.begin(hole(n2));
    scene.cut([c1], [n1]);
    scene.send(c1, "put", 2000)();
    for (let puts = 0; puts < 30; puts++) {
      scene.wait(500);
      scene.put(c2, 2000);
    }
    assertLeads();
    assert(isReady(n1) && !isReady(n2), "only n2 is not ready");
  },
};

export const largePutAtSlowFollower: Story = {
  title: "a follower on a slow link forwards a large write once, however often its client repeats it",
  world: patient,
  script(scene, [n1, n2, n3]) {
    const [c1, c2] = scene.world.clients;
    scene.elect(n1);
    n3.kill();
    scene.cut([c1], [n1]);
    scene.world.net.impair(n2.name, n1.name, { burst: { bytes: 2000, everyMs: 100 } });
    const sentBytes = () => JSON.parse(n2.server.monitor.statusJson()).counters.socketBytes;
    // The answers come at different moments of the client's attempts.
    for (const bytes of [100_000, 110_000, 120_000, 130_000]) {
      const before = sentBytes();
      const put = scene.send(c1, "put", bytes);
      scene.wait(2500);
      const startMs = scene.world.timeline.nowMs;
      scene.put(c2);
      assert(scene.world.timeline.nowMs - startMs < 1000, "no acknowledgement waits behind the large put");
      assert(put() === "ok", "the large put succeeds");
      assert(sentBytes() - before < 1.5 * bytes, "n2 forwards one copy");
    }
  },
};

export const forgottenFlowsOnNarrowPath: Story = {
  title: "small writes resume if a path that loses large packets also loses the connections",
  script(scene, all) {
    const [n1, n2] = all;
    const [c1] = scene.world.clients;
    scene.elect(n1);
    scene.cut([c1], [n1]);
    for (const from of all)
      for (const to of all)
        if (from !== to) scene.world.net.impair(from.name, to.name, { packetBytesMax: 1400 });
    scene.put(c1);
    for (const { name } of all) scene.world.net.forgetDialledBy(name);
    scene.wait(3000);
    scene.put(c1);
    scene.wait(10_000);
    scene.put(c1);
    assert(isReady(n1) && isReady(n2), "the members are ready");
  },
};

export const jumboHoleAtFollower: Story = {
  title: "a follower that loses jumbo frames forwards small requests, and is not ready until the repair",
  world: { limits: patient.limits },
  script(scene, [n1, n2, n3]) {
    const [c1] = scene.world.clients;
    scene.elect(n1);
    const assertLeads = pin(scene, n1);
    scene.cut([c1], [n1, n3]);
    scene.world.net.impair(n2.name, n1.name, { packetBytesMax: 8900 });
    scene.send(c1, "put", 30_000)();
    scene.wait(3000);
    for (let puts = 0; puts < 15; puts++) {
      assert(codesOf(n2).join() === "ForwardingBlocked" && !isReady(n2), "n2 reports the fault");
      scene.put(c1, 2000);
      scene.wait(900);
    }
    scene.world.net.healAll();
    scene.until("n2 is ready", () => isReady(n2), 6000);
    assertLeads();
  },
};
