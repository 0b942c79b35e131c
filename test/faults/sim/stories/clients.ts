import { assert } from "../../../../src/lib/assert.ts";
import { testLevel } from "../../../../src/wire/feature-level.ts";
import { forEver } from "../scene.ts";
import { calmWeather, clients, machines, type Story } from "../story.ts";

export const distantLeader: Story = {
  title: "a client with short deadlines stays with a leader that is only far away",
  world: { clients: [clients({ timeoutMs: 200 })[0], clients()[0]] },
  script(scene, [n1, n2, n3]) {
    const [{ net }, [c1]] = [scene.world, scene.world.clients];
    for (const leader of [n1, n2]) {
      scene.elect(leader);
      scene.get(c1);
    }
    scene.elect(n1);
    // A deadline allows one round trip, but not two.
    for (const { name } of [n1, n2, n3]) net.clog(name, c1.name, 130);
    assert(scene.send(c1, "get")() === "failed", "a redirected read misses its deadline");
    scene.get(c1);
    assert(scene.world.coverage.indexesAsked === 0, "the next read has gone straight to the leader");
  },
};

export const outdatedMemberList: Story = {
  title: "a client asks its other servers while a member with an old list of members keeps answering",
  world: { machines: machines(5) },
  script(scene, all) {
    const [[n1, n2, n3, n4, n5], [c1]] = [all, scene.world.clients];
    scene.elect(n1);
    scene.put(c1);
    scene.cut([c1, n3], [n1, n2, n4, n5]);
    // A new server must not be told to join through n3.
    n3.kill();
    for (const old of [n2, n1]) {
      scene.begin({ kind: "replace", target: old.place });
      scene.until(`${old.name} is removed`, () => old.isRemoved);
    }
    scene.start(n3);
    assert(scene.send(c1, "get")() === "failed", "n3 knows no leader");
    scene.world.net.healAll();
    scene.cut([n3], [n1, n2, n4, n5]);
    scene.put(c1);
  },
};

/** A planned move makes the clients know two addresses of each machine. */
const secondAddresses = [{ atMs: forEver, kind: "move", target: 0, forMs: 0 }];

export const laterClientAmongDeadAddresses: Story = {
  title: "a client of a later version finds the leader among eighteen addresses",
  world: { machines: machines(9, { level: testLevel }), incidents: secondAddresses },
  script(scene, [, , n3]) {
    scene.elect(n3);
    for (let passes = 0; passes < 3; passes++) {
      const { newCommands } = scene.world.coverage;
      scene.until(
        "one pass reaches the leader",
        () => scene.world.coverage.newCommands > newCommands,
        18 * 220,
      );
    }
  },
};

export const silenceAmongDeadAddresses: Story = {
  title: "a client with many dead addresses is back soon after a silence",
  world: {
    machines: machines(9),
    founders: 1,
    incidents: secondAddresses,
    weather: { ...calmWeather, latencyMsMin: 30, latencyMsMax: 40 },
  },
  script(scene, all) {
    const { net, timeline, clients } = scene.world;
    for (let silentMs = 1000; silentMs < 4000; silentMs += 250) {
      scene.put(clients[0]);
      scene.cut(clients, [all[0]], "silent");
      const write = scene.send(clients[0], "put");
      scene.wait(silentMs);
      assert(clients[0].active === 1, "the write waits");
      net.healAll();
      const { nowMs } = timeline;
      assert(
        write() === "ok" && timeline.nowMs - nowMs < 1000,
        `it succeeds within a second after ${silentMs} ms of silence`,
      );
    }
  },
};

export const permissionLostInLog: Story = {
  title:
    "a write is not applied if its user loses the permission by an earlier entry that was not applied yet",
  // Slow writes keep each change of the permissions in the log for a while before it applies.
  world: { guests: 12, machines: machines(3, { writeMsMin: 40, writeMsMax: 60 }) },
  script(scene) {
    scene.until("such a write is denied", () => scene.world.coverage.forbiddenAtApply > 0, 120_000);
  },
};
