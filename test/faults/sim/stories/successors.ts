import { assert } from "../../../../src/lib/assert.ts";
import { forEver, type Scene } from "../scene.ts";
import type { SimMachine } from "../sim-machine.ts";
import { five, machines, type Story } from "../story.ts";

/** Makes n1 the leader, and returns its followers, first the one that it prefers if both have the whole log. */
function followersOf(scene: Scene, n1: SimMachine): SimMachine[] {
  scene.elect(n1);
  const ids = [...scene.world.coreOf(n1).progress.keys()];
  return ids.map((id) => scene.world.machines.find((each) => scene.stateOf(each).id === id));
}

/** Only its status has the fault, so the member keeps up with the log, and nothing else makes the leader ask it. */
function reportCorruption({ server: { monitor } }: SimMachine): void {
  const statusJson = monitor.statusJson.bind(monitor);
  monitor.statusJson = () => JSON.stringify({ ...JSON.parse(statusJson()), leadershipFaults: ["corrupt"] });
}

/** `begin` makes n1 hand over. One of the `successors` must then lead without an election timeout. */
function expectHandOver(scene: Scene, successors: readonly SimMachine[], begin: () => void): void {
  const count = (name: string) => scene.count(new RegExp(`n1→${name} timeout-now`));
  const before = count("\\w+");
  const ofSuccessors = () => successors.reduce((sum, { name }) => sum + count(name), 0);
  const ofSuccessorsBefore = ofSuccessors();
  begin();
  for (let steps = 0; count("\\w+") === before; steps++) {
    assert(steps < 200, "n1 hands over");
    scene.wait(50);
  }
  assert(
    ofSuccessors() - ofSuccessorsBefore === count("\\w+") - before,
    "n1 asks only the right member to lead",
  );
  scene.until("the successor leads", () => successors.some(({ isLeader }) => isLeader), 250);
}

const shutDown = (scene: Scene) => () => scene.begin({ kind: "stop", target: 0, forMs: 3000 });

export const shutdownBesideFullDisk: Story = {
  title: "a leader that shuts down hands over to a member with space, and not to one that abstains",
  // With three members, the shutdown would leave no quorum with space, and writes would rightly be refused.
  world: { ...five, volumeBytes: 2 ** 30 },
  script(scene, [n1]) {
    const [full, ...fit] = followersOf(scene, n1);
    const volume = full.disk.volumeOf("data");
    volume.taken = "blocks";
    const abstains = () =>
      JSON.parse(full.server.monitor.statusJson()).leadershipFaults?.includes("disk-full");
    scene.until(`${full.name} abstains`, abstains, 10_000);
    expectHandOver(scene, fit, shutDown(scene));
    volume.taken = undefined;
    scene.wait(3000);
  },
};

export const shutdownBesideCorruptMember: Story = {
  title: "a leader that shuts down asks for the members' faults, and hands over to one without any",
  script(scene, [n1]) {
    const [corrupt, fit] = followersOf(scene, n1);
    reportCorruption(corrupt);
    expectHandOver(scene, [fit], shutDown(scene));
  },
};

export const shutdownBesidePausedMember: Story = {
  title:
    "a leader that shuts down does not hand over to a member that has ignored its request for the status",
  // With three members, the shutdown would leave no quorum that runs.
  world: five,
  script(scene, [n1]) {
    const [paused, ...fit] = followersOf(scene, n1);
    paused.pause(2000);
    expectHandOver(scene, fit, shutDown(scene));
    scene.wait(2000);
  },
};

export const shutdownWithoutFitMember: Story = {
  title: "a leader that shuts down still hands over if each member has a fault",
  script(scene, [n1]) {
    const followers = followersOf(scene, n1);
    followers.forEach(reportCorruption);
    expectHandOver(scene, followers, shutDown(scene));
  },
};

/** The disks take the same time for each write, so that the followers' logs are equally long. */
const evenDisks = { machines: machines(3, { writeMsMin: 1, writeMsMax: 1 }) };

export const slowDiskBesideCorruptMember: Story = {
  title: "a leader with a slow disk hands over to a member without a fault",
  world: evenDisks,
  script(scene, [n1]) {
    const [corrupt, fit] = followersOf(scene, n1);
    reportCorruption(corrupt);
    expectHandOver(scene, [fit], () => {
      n1.weather.writeMsMin = 150;
      scene.begin({ kind: "disk-slow", target: n1.place, writeMs: 160, forMs: forEver });
      scene.putUntil("n1 finds its disk slow", () => scene.count(/hands over the leadership/) > 0, 16);
      n1.weather.writeMsMin = n1.plan.writeMsMin;
    });
  },
};

export const hangingStoreBesideCorruptMember: Story = {
  title: "a leader whose store hangs hands over to a member without a fault",
  world: evenDisks,
  script(scene, [n1]) {
    const [corrupt, fit] = followersOf(scene, n1);
    reportCorruption(corrupt);
    expectHandOver(scene, [fit], () => {
      scene.begin({ kind: "store-hang", target: n1.place, forMs: 8000 });
      for (let puts = 0; puts < 20; puts++) {
        scene.send(scene.world.clients[0], "put", 400);
        scene.wait(20);
      }
    });
  },
};
