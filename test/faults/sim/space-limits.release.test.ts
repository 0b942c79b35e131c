// Goal: each rule of a full disk holds in a story of its own, because random stories seldom depend on it.
import { afterAll, expect, spyOn, test } from "bun:test";
import { EvictedRead } from "../../../src/kv/history/change-feed.ts";
import { ReserveFile } from "../../../src/replica/space/reserve-file.ts";
import { UsageGauge } from "../../../src/replica/space/usage-gauge.ts";
import { Node } from "../../../src/server/node.ts";
import { checkRoom } from "../../../src/standby/admission.ts";
import { SpaceWorld } from "./space-world.ts";

const diskBytes = 8 * 1024 * 1024;

/** The replicas by their members' services. A server does not show its replica. */
const replicas = new WeakMap();
const { iterationBegins } = Node.prototype;
const turns = spyOn(Node.prototype, "iterationBegins").mockImplementation(function (this: Node) {
  replicas.set(this.services, this.replica);
  iterationBegins.call(this);
});
afterAll(() => turns.mockRestore());

const newWorld = (members: number, layout = "own disks") =>
  new SpaceWorld(1, () => {}, { layout, members, diskBytes });
const replicaOf = (machine) => replicas.get(machine.member);
const failureOf = (call) =>
  call.then(
    () => undefined,
    (error) => error,
  );

/** Another program takes all of the machine's disk but `leftBytes`. */
function fill({ volumes: [volume] }, leftBytes: number) {
  volume.taken = { bytes: volume.space.freeBytes - leftBytes };
}

async function sleepUntil(world: SpaceWorld, isMet: () => boolean) {
  while (!isMet()) await world.sleep(50);
}

test.each([
  ["own disks", 1],
  ["one disk", 3],
])("members divide free space only if they share it: %s", (layout, sharers) => {
  const world = newWorld(3, layout);
  world.run(async () => {
    await world.sleep(3000);
    for (const machine of world.machines)
      expect(machine.volumes[0].space.freeBytes / replicaOf(machine).space.freeBytes).toBeCloseTo(sharers, 1);
  });
});

/** Runs `story` once a follower is full. The quorum needs that follower, because the other one is `down`. */
function withNeededFollowerFull(story) {
  const world = newWorld(3);
  world.run(async (client) => {
    await world.sleep(2000);
    const leader = world.machines.find(({ server }) => server.isLeader);
    const [full, down] = world.machines.filter((machine) => machine !== leader);
    down.restart("kill", 3_600_000);
    await world.sleep(2000);
    fill(full, 60_000);
    await sleepUntil(world, () => replicaOf(full).space.isFull);
    await world.sleep(500);
    await story({ world, client, leader, full, down });
  });
}

test("a full follower is not left behind while the member that could replace it in the quorum is down", () =>
  withNeededFollowerFull(async ({ client, full }) => {
    expect(await failureOf(client.put("new", "value"))).toMatchObject({
      code: "ErrQuota",
      message: expect.stringContaining(`The disk of the member ${full.address.host}:5001 is full`),
    });
    expect(await client.delete("first")).toBeTruthy();
  }));

test("a follower's full disk makes the leader free space too", () =>
  withNeededFollowerFull(async ({ world, leader }) => {
    const { quota, space } = replicaOf(leader);
    expect(quota.staysFull).toBe(false);
    await world.sleep(2500);
    expect([space.isFull, quota.staysFull]).toEqual([false, true]);
  }));

test("a full member that stops for good holds up writes no longer", () =>
  withNeededFollowerFull(async ({ world, client, leader, full, down }) => {
    expect(replicaOf(leader).quota.isExceeded).toBe(true);
    full.restart("kill", 3_600_000);
    down.start();
    await world.sleep(3000);
    expect(replicaOf(leader).quota.problem).toBe("");
    await world.insist(() => client.put("new", "value"));
  }));

test("DiskFull does not flap while another program's files come and go at the limit", () => {
  const world = newWorld(1);
  const [machine] = world.machines;
  world.run(async (client) => {
    const { space } = replicaOf(machine);
    const take = async (bytes: number) => {
      const [volume] = machine.volumes;
      volume.taken = { bytes: (volume.taken?.bytes ?? 0) + bytes };
      await world.sleep(1500);
      await failureOf(client.put("key", "value"));
      return space.isFull;
    };
    await world.sleep(2000);
    while (space.scarcest.writableBytes > 100_000) await take(Math.floor(space.scarcest.writableBytes / 2));
    while (!(await take(10_000)));
    for (let round = 0; round < 10; round++)
      expect([await take(-40_000), await take(40_000)]).toEqual([true, true]);
    expect(await take(-400_000)).toBe(false);
  });
});

test("long names count for a deletion, although each file begins and ends with a short one", () => {
  const world = newWorld(1);
  const [machine] = world.machines;
  world.run(async (client) => {
    for (let group = 10; group < 50; group++)
      await Promise.all([
        client.put(`k/${group}/a`, ""),
        ...Array.from({ length: 12 }, (_, at) => client.put(`k/${group}/i${at}`.padEnd(1000, "n"), "")),
        client.put(`k/${group}/z`, "v".repeat(40_000)),
      ]);
    await new Promise((done) => replicaOf(machine).quota.reclaim(done));
    await world.sleep(2000);
    fill(machine, 700_000);
    await world.sleep(2000);
    expect(await failureOf(client.deleteRange({ prefix: "k/" }))).toMatchObject({ code: "ErrQuota" });
    await client.deleteRange({ prefix: "k/10/" });
  });
});

test.each([1, 10])("a disk that puts have filled by keeping the values of %d keys can be freed", (keys) => {
  const world = newWorld(1);
  world.run(async (client) => {
    for (let at = 0; at < keys; at++) await client.put(`k/${at}`, "v".repeat(200_000));
    const touches = Array.from({ length: 100 }, (_, at) =>
      failureOf(client.expire(`k/${at % keys}`, 3_600_000)),
    );
    expect(await Promise.all(touches)).toContainEqual(expect.objectContaining({ code: "ErrQuota" }));
    await world.sleep(3000);
    await client.deleteRange({ prefix: "k/" });
    await client.compact();
    await world.sleep(10_000);
    await client.put("new", "v".repeat(200_000));
  });
});

test("a put that keeps a value is charged for it before that value is applied", () => {
  const world = newWorld(1);
  world.run(async (client) => {
    const calls = [
      client.put("k", "v".repeat(200_000)),
      ...Array.from({ length: 100 }, () => client.expire("k", 3_600_000)),
    ];
    expect(await Promise.all(calls.map(failureOf))).toContainEqual(
      expect.objectContaining({ code: "ErrQuota" }),
    );
    await world.sleep(3000);
    expect(replicaOf(world.machines[0]).store.waitsForSpace.has("flush")).toBe(false);
  });
});

test("a leader with a larger disk admits only what its followers can write, also of names in its memtable", () => {
  const world = new SpaceWorld(1, () => {}, { layout: "own disks", members: 3, diskBytes: 32 * diskBytes });
  world.run(async (client) => {
    await Promise.all(
      Array.from({ length: 600 }, (_, at) => client.put(`k/${at % 30}/${at}`.padEnd(1000, "n"), "")),
    );
    await client.put("large", "v".repeat(900_000));
    for (const machine of world.machines.filter(({ server }) => !server.isLeader)) {
      await new Promise((done) => replicaOf(machine).quota.reclaim(done));
      fill(machine, replicaOf(machine).store.state.runs.fileBytes + 1_200_000);
    }
    await world.sleep(2000);
    await client.put("small", "value");
    await world.sleep(1000);
    for (const call of [client.deleteRange({ prefix: "k/" }), client.expire("large", 3_600_000)].map(
      failureOf,
    ))
      expect(await call).toMatchObject({
        code: "ErrQuota",
        message: expect.stringContaining("the other voters"),
      });
    await client.deleteRange({ prefix: "k/10/" });
    await client.put("small", "value");
  });
});

test.each([60_000, 400_000])("a burst of puts of %d bytes leaves smaller followers a way out", (bytes) => {
  const world = new SpaceWorld(1, () => {}, { layout: "own disks", members: 3, diskBytes: 32 * diskBytes });
  world.run(async (client) => {
    for (const machine of world.machines) if (!machine.server.isLeader) fill(machine, diskBytes / 2);
    await world.sleep(2000);
    await client.put("small", "value");
    await world.sleep(1000);
    const puts = Array.from({ length: diskBytes / bytes }, (_, at) =>
      failureOf(client.put(`k/${at}`, "v".repeat(bytes), { timeoutMs: 30_000 })),
    );
    expect(await Promise.all(puts)).toContainEqual(expect.objectContaining({ code: "ErrQuota" }));
    await client.deleteRange({ prefix: "k/" }, { timeoutMs: 20_000 });
    await client.compact();
    await world.sleep(15_000);
    await client.put("new", "v".repeat(bytes));
  });
});

test("a deletion whose tombstones do not fit is refused, and a smaller one passes", () => {
  const world = newWorld(1);
  const [machine] = world.machines;
  world.run(async (client) => {
    const name = () => Array.from({ length: 60 }, () => world.prng.u32().toString(36)).join("");
    for (let group = 10; group < 30; group++)
      await Promise.all(Array.from({ length: 30 }, () => client.put(`k/${group}/${name()}`, "")));
    await new Promise((done) => replicaOf(machine).quota.reclaim(done));
    await world.sleep(2000);
    fill(machine, 200_000);
    await sleepUntil(world, () => replicaOf(machine).space.isFull);
    expect(await failureOf(client.deleteRange({ prefix: "k/" }))).toMatchObject({
      code: "ErrQuota",
      message: expect.stringContaining("delete fewer keys at a time"),
    });
    await client.deleteRange({ prefix: "k/10/" });
    expect(await Array.fromAsync(client.scan({ prefix: "k/" }))).toHaveLength(19 * 30);
  });
});

test("a disk that is full of the longest names, and so of MANIFEST, can be freed", () => {
  const world = newWorld(1);
  world.run(async (client) => {
    const nameOf = (at: number) => `k/${100 + at}/`.padEnd(64_000, "n");
    let count = 0;
    for (let refusals = 0; refusals < 3; await world.sleep(200))
      if ((await failureOf(client.put(nameOf(count), "v"))) === undefined) count++;
      else refusals++;
    expect(replicaOf(world.machines[0]).space.status.missingBytes).toBeUndefined();
    for (let at = 0; at < count / 2; at++)
      await world.insist(() =>
        client.delete(nameOf(at)).catch((error) => client.compact().then(() => Promise.reject(error))),
      );
    await client.compact();
    await world.insist(() => client.put("new", "value"));
  });
});

test("a flood of the longest names that arrives before the first flush leaves the reserve whole", () => {
  const world = newWorld(1);
  world.run(async (client) => {
    const nameOf = (at: number) => `k/${100 + at}/`.padEnd(64_000, "n");
    const failures = await Promise.all(
      Array.from({ length: 100 }, (_, at) => failureOf(client.put(nameOf(at), "v"))),
    );
    expect(failures).toContain(undefined);
    await world.sleep(10_000);
    expect(replicaOf(world.machines[0]).space.status.missingBytes).toBeUndefined();
    for (const [at, failure] of failures.entries())
      if (failure === undefined)
        await world.insist(() =>
          client.delete(nameOf(at)).catch((error) => client.compact().then(() => Promise.reject(error))),
        );
    await client.compact();
    await world.insist(() => client.put("new", "value"));
  });
});

test("a snapshot that waits for a flush without space fails, and says why", () => {
  const world = newWorld(1);
  world.run(async (client) => {
    await client.put("key", "value");
    world.machines[0].volumes[0].taken = "blocks";
    await sleepUntil(world, () => replicaOf(world.machines[0]).space.isFull);
    expect((await failureOf(client.snapshot({ fresh: true }))).message).toContain("free space on that disk");
  });
});

test("a stalled reader of the history gives up its merged files when writes need the space", () => {
  const world = newWorld(1);
  const [machine] = world.machines;
  world.run(async (client) => {
    const { quota, machine: state } = replicaOf(machine);
    const reclaim = () => new Promise((done) => quota.reclaim(done));
    for (let at = 0; at < 15; at++) await client.put(`k/${at}`, "v".repeat(100_000));
    await reclaim();
    const feed = state.openFeed(() => {});
    feed.position = { revision: state.revision };
    const stalled = feed.read();
    await client.deleteRange({ prefix: "k/" });
    await client.compact();
    await reclaim();
    await world.sleep(2000);
    expect(replicaOf(machine).space.status.pinnedBytes).toBeGreaterThan(1_000_000);
    fill(machine, 60_000);
    await world.sleep(3000);
    expect(() => stalled.next()).toThrow(EvictedRead);
    await client.put("new", "v".repeat(100_000));
    feed.close();
  });
});

test("a standby on a full disk takes changes from its reserve, or the source's deletions could never reach it", () => {
  const world = newWorld(1);
  const [machine] = world.machines;
  world.run(async () => {
    const replica = replicaOf(machine);
    fill(machine, 60_000);
    await sleepUntil(world, () => replica.space.isFull);
    expect(() => checkRoom(replica, 1_000)).not.toThrow();
    expect(() => checkRoom(replica, 1_000_000)).toThrow("its disk is full");
  });
});

test("a reserve file that has found no space is written again", () => {
  const world = newWorld(1);
  const [machine] = world.machines;
  world.run(async () => {
    const [disk, path, bytes] = [machine.disk.of(machine.process), "other/reserve", 2_000_000];
    const reserve = new ReserveFile(disk, path);
    const sizeAfterEnsure = async () => {
      machine.process.soon(() => reserve.ensure(bytes));
      await world.sleep(500);
      return disk.read(path)?.length;
    };
    fill(machine, bytes / 2);
    expect(await sizeAfterEnsure()).toBeUndefined();
    machine.volumes[0].taken = undefined;
    expect(await sizeAfterEnsure()).toBe(bytes);
  });
});

test.each([0, 10])(
  "after %d puts, the cluster does not shrink onto a full member, until that has space again",
  (puts) => {
    const world = newWorld(3);
    world.run(async (client) => {
      await world.sleep(2000);
      const full = world.machines.find(({ server }) => !server.isLeader);
      const remove = world.machines.filter((machine) => machine !== full).map(({ member }) => member.nodeId);
      fill(full, 0);
      await sleepUntil(world, () => replicaOf(full).clusterSpace.isLeftBehind);
      for (let at = 0; at < puts; at++) await client.put(`k${at}`, "v".repeat(50_000));
      expect(await failureOf(client.changeMembers({ remove }))).toMatchObject({
        message: expect.stringContaining(`needs ${full.address.host}:5001, which does not keep up`),
      });
      await client.put("still", "works");
      full.volumes[0].taken = { bytes: 0 };
      await sleepUntil(world, () => !replicaOf(full).space.isFull);
      const { nodeId } = world.machines.find(
        (machine) => machine !== full && !machine.server.isLeader,
      ).member;
      await client.changeMembers({ remove: [nodeId] });
    });
  },
);

test("an idle cluster does not shrink onto a member whose disk hangs", () => {
  const world = newWorld(3);
  world.run(async (client) => {
    await world.sleep(2000);
    const hung = world.machines.find(({ server }) => !server.isLeader);
    const remove = world.machines.filter((machine) => machine !== hung).map(({ member }) => member.nodeId);
    replicaOf(hung).persister.saveRaftState = () => {};
    expect(await failureOf(client.changeMembers({ remove }))).toMatchObject({ code: "ErrMembers" });
    await client.put("still", "works");
  });
});

test("a member that lacks a little space for a merge says so only once the lack has lasted", () => {
  const world = newWorld(1);
  world.run(async () => {
    const { space } = replicaOf(world.machines[0]);
    const { usageAt } = UsageGauge.prototype;
    const mergeBytes = 1.1 * space.freeBytes;
    using _ = spyOn(UsageGauge.prototype, "usageAt").mockImplementation(function (freeBytes) {
      return { ...usageAt.call(this, freeBytes), mergeBytes, unbegunMergeBytes: mergeBytes };
    });
    await world.sleep(3000);
    expect([space.isFull, space.status.missingBytes]).toEqual([true, undefined]);
    await world.sleep(3000);
    expect(space.status.missingBytes).toBeGreaterThan(0);
  });
});

test("the reserve does not count as taken while a merge still finds space", () => {
  const world = newWorld(1);
  world.run(async (client) => {
    const [machine] = world.machines;
    const { space, store, driver } = replicaOf(machine);
    for (let at = 0; at < 210; at++) await client.put(`k/${(at * 19) % 200}`, "v".repeat(10_000));
    await client.compact();
    driver.applier.sealUpTo(driver.applied.index);
    await world.sleep(5000);
    machine.weather.storeHangsUntilMs = world.timeline.nowMs + 3000;
    store.beginDefragment();
    await world.sleep(200);
    // A member cannot tell the unfinished file of its merge from that of another program.
    machine.volumes[0].taken = "blocks";
    // An idle member would notice that up to a second later.
    space.measureAgain().next();
    await world.sleep(2500);
    expect([space.isFull, space.status.missingBytes]).toEqual([true, undefined]);
    await world.sleep(2500);
    expect(space.status.missingBytes).toBeGreaterThan(0);
  });
});

test.each([
  ["log", "leader"],
  ["store", "leader"],
  ["log", "follower"],
  ["store", "follower"],
])("a quorum on a shared disk goes on when a quota stops the %s of the %s", (part, role) => {
  const world = newWorld(3, "one disk");
  world.run(async (client) => {
    await client.put("first", "value");
    const machine = world.machines.find((each) => replicaOf(each).raft.isLeader === (role === "leader"));
    const [volume] = machine.volumes;
    const stopped = Object.create(volume, { taken: { value: "quota", writable: true } });
    machine.disk.volumeOf = (path) => (path.startsWith(`data/${part}`) ? stopped : volume);
    for (let at = 0; at < 60; at++) {
      await client.put(`k/${at}`, "v".repeat(10_000));
      await world.sleep(200);
    }
    expect(replicaOf(machine).clusterSpace.isLeftBehind).toBe(true);
    stopped.taken = undefined;
    await sleepUntil(world, () => !replicaOf(machine).space.isFull);
  });
});

test("reads go on when an entry fits only at the followers, and then nothing fits anywhere", () => {
  const shape = { layout: "own disks", members: 3, diskBytes, keepsAllocations: false };
  const world = new SpaceWorld(1, () => {}, shape);
  world.run(async (client) => {
    await client.put("kept", "yes");
    await world.sleep(2000);
    const leader = world.machines.find(({ server }) => server.isLeader);
    const followers = world.machines.filter((machine) => machine !== leader);
    const durableAt = (machine) => replicaOf(machine).raft.getState().durable;
    leader.volumes[0].taken = "quota";
    const isStuck = () => replicaOf(leader).persister.waitsForSpace;
    const write = (async () => {
      while (!isStuck()) await failureOf(client.put("large", "v".repeat(30_000)));
    })();
    while (!isStuck() || followers.some((each) => durableAt(each) <= durableAt(leader))) await world.sleep(1);
    for (const { volumes, weather } of followers) [volumes[0].taken, weather.isFull] = ["blocks", true];
    await write;
    await world.sleep(6000);
    expect(durableAt(leader)).toBeLessThan(durableAt(followers[0]));
    expect(await client.get("kept")).toBe("yes");
  });
});

test("a voter catches up on a shared disk that the others have filled while it was down", () => {
  const world = new SpaceWorld(1, () => {}, { layout: "one disk", members: 3, diskBytes: 3 * 1024 * 1024 });
  world.run(async (client) => {
    await world.sleep(2000);
    const lagging = world.machines.find(({ server }) => !server.isLeader);
    const [volume] = lagging.volumes;
    lagging.restart("kill", 3_600_000);
    for (let at = 0; volume.space.freeBytes > volume.totalBytes / 2; at++)
      await client.put(`k/${at}`, "v".repeat(30_000));
    // A slow disk keeps the voter behind until it has heard what the others hold.
    Object.assign(lagging.weather, { writeMsMin: 4000, writeMsMax: 4000 });
    lagging.start();
    const sharers = () => replicaOf(lagging)?.clusterSpace.peers.sharersOf(volume.id) ?? [];
    await sleepUntil(world, () => sharers().length === 2);
    await world.sleep(1200);
    expect(sharers().map(({ isAhead }) => isAhead)).toEqual([true, true]);
    expect(replicaOf(lagging).space.freeBytes).toBeGreaterThan(0.4 * volume.space.freeBytes);
    Object.assign(lagging.weather, { writeMsMin: 1, writeMsMax: 2 });
    await world.awaitInStep();
  });
});
