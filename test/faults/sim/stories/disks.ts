import { assert } from "../../../../src/lib/assert.ts";
import { rotLoggedValue } from "../bit-rot.ts";
import { clients, machines, type Story, smallLimits } from "../story.ts";

/** The store is never flushed, so a start needs the whole log. */
const wholeLog = { limits: { ...smallLimits, memtableBytes: 1 << 20 } };

export const tornBatches: Story = {
  title: "power cuts tear batches of the log, and each start cuts the torn batch off",
  world: { limits: { ...wholeLog.limits, segmentBytes: 1 << 20 } },
  script(scene, [n1, , n3]) {
    scene.elect(n1);
    for (let cuts = 0; cuts < 12; cuts++) {
      const write = scene.send(scene.world.clients[0], "put", 6000);
      scene.see(/n3 write \d+ .*entries/);
      scene.wait(0.8);
      n3.cutPower("torn", true);
      scene.start(n3);
      write();
      scene.awaitInStep();
    }
    assert(scene.count(/n3 warn: Cut a torn write/) > 0, "a start has found a torn batch");
  },
};

export const corruptOldSegment: Story = {
  title: "a node with a corrupt batch in the middle of its log does not start",
  world: wholeLog,
  script(scene, [n1, , n3]) {
    scene.elect(n1);
    for (let puts = 0; puts < 20; puts++) scene.put();
    scene.awaitInStep();
    n3.kill();
    rotLoggedValue(n3.disk);
    n3.isDamaged = true;
    scene.start(n3);
    scene.until("n3 refuses to start", () => n3.isBroken);
  },
};

export const unsyncedManifest: Story = {
  title: "a store outlives a kill before the sync of its new MANIFEST, and a power cut in the next start",
  script(scene, [n1, , n3]) {
    scene.elect(n1);
    let cuts = 0;
    for (let rounds = 0; cuts < 8; rounds++) {
      assert(rounds < 200, "starts remove files that only the old MANIFEST names");
      n3.disk.stopAt("rename data/store/MANIFEST", rounds % 3, () =>
        n3.disk.stopAt("sync-directory data/store", 0, () => n3.kill()),
      );
      scene.putUntil("n3 is killed before the sync", () => !n3.isUp, 600);
      const runs = () => [...n3.disk.files().keys()].filter((path) => path.endsWith(".run"));
      const before = runs();
      scene.start(n3);
      scene.until("n3 runs", () => n3.isUp);
      if (before.every((path) => runs().includes(path))) continue;
      cuts++;
      n3.cutPower("torn", true);
      scene.start(n3);
      scene.until("n3 runs", () => n3.isUp);
    }
  },
};

/** Waits until the leader has had unapplied entries beside a hanging store for longer than a fast leader may. */
function awaitLongBacklog(scene, leader): void {
  const { timeline } = scene.world;
  let sinceMs = timeline.nowMs;
  scene.until("the leader keeps a backlog for 1.8 s while its store hangs", () => {
    const { applied, commit, durable } = scene.stateOf(leader);
    const hangs = leader.weather.storeHeldUntilMs > timeline.nowMs;
    if (!hangs || applied >= Math.min(commit, durable)) sinceMs = timeline.nowMs;
    return leader.isLeader && timeline.nowMs - sinceMs > 1800;
  });
}

const slowDisks = (writeMs: number) => ({
  machines: machines(3, { writeMsMin: 0.9 * writeMs, writeMsMax: writeMs }),
  slowWriteMs: writeMs,
  clients: clients({ operations: Infinity, timeoutMs: 10_000, depth: 2 }),
});

export const hangingStoreOnSlowDisk: Story = {
  title: "a leader with a slow disk gets more time for its hanging store",
  world: { ...slowDisks(500), valueBytesMax: 2000 },
  script(scene, all) {
    scene.put();
    scene.begin({ kind: "store-hang", target: "leader", forMs: 15_000 });
    awaitLongBacklog(
      scene,
      all.find(({ isLeader }) => isLeader),
    );
  },
};

export const longCommandBesideHangingStore: Story = {
  title: "the time of a long command does not count as a wait for a hanging store",
  world: { longCommandMs: 2500, limits: { ...smallLimits, memtableBytes: 15_000 } },
  script(scene, [n1]) {
    scene.elect(n1);
    scene.putUntil("the long command is near", () => scene.stateOf(n1).last.index >= 35, 16);
    scene.begin({ kind: "store-hang", target: n1.place, forMs: 8000 });
    scene.put(undefined, 15_000);
    scene.wait(200);
    // Each put must be an entry of its own, so that some wait behind the long command.
    for (let puts = 0; puts < 10; puts++) {
      scene.send(scene.world.clients[0], "put", 16);
      scene.wait(20);
    }
    awaitLongBacklog(scene, n1);
  },
};

export const expiryOnSlowDisks: Story = {
  title: "on slow disks, keys and leases expire on time",
  world: { ...slowDisks(1000), holders: 3 },
  script(scene) {
    const counts = () => scene.world.coverage;
    scene.until(
      "keys and leases have expired",
      () => counts().expiredKeys > 2 && counts().expiredLeases > 2,
      200_000,
    );
  },
};
