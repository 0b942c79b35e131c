import { assert } from "../../../../src/lib/assert.ts";
import { rot, rotLoggedValue } from "../bit-rot.ts";
import { type Story, smallLimits } from "../story.ts";

const world = { losses: [] };

function corruptStore(machine): void {
  machine.isDamaged = rot(machine.disk, 20, /store\/\d/) !== undefined;
  assert(machine.isDamaged, `${machine.name} has a table file`);
}

/** Corrupts the store, and waits until the member has noticed it. The member goes on voting. */
function retire(scene, machine): void {
  scene.wait(200);
  corruptStore(machine);
  scene.see(new RegExp(`${machine.name} error: .* asks the cluster for approval`));
}

export const noSoundCopy: Story = {
  title: "when the only two stores that have some writes are corrupt, the members wait safely",
  world,
  isHopeless: true,
  script(scene, [n1, n2, n3]) {
    scene.elect(n1);
    n3.kill();
    scene.compactBeyond(scene.stateOf(n3).last.index, [n1, n2]);
    for (const machine of [n2, n1]) retire(scene, machine);
    return () => assert(scene.count(/Setting the files/) === 0, "no directory was set aside");
  },
};

export const corruptMembersTakeTurns: Story = {
  title: "two corrupt members take turns as leader, so the longer log reaches the third",
  world,
  script(scene, [n1, n2, n3]) {
    scene.elect(n1);
    scene.compactBeyond(1, [n2]);
    n3.kill();
    const { index } = scene.stateOf(n3).last;
    retire(scene, n2);
    scene.compactBeyond(index, [n1]);
    retire(scene, n1);
    assert(scene.stateOf(n2).firstIndex <= index + 1, "the log of n2 reaches back to n3");
    scene.see(/n1 info: \w+ candidate→leader/);
    scene.start(n3);
    const wins = () => scene.count(/n1 info: \w+ candidate→leader/);
    const before = wins();
    scene.see(/n2 info: \w+ candidate→leader/);
    assert(wins() === before, "n2 wins the next election");
    return () => assert(scene.count(/Setting the files/) === 2, "both have rejoined");
  },
};

export const approvalBesideCompaction: Story = {
  title: "a corrupt member may not leave once the other corrupt one needs a snapshot",
  world,
  script(scene, [n1, n2, n3]) {
    scene.elect(n1);
    scene.compactBeyond(1, [n2, n3]);
    scene.wait(200);
    corruptStore(n2);
    scene.see(/n1 warn: .* may set it aside/);
    Object.assign(n3.weather, { writeMsMin: 1600, writeMsMax: 1600 });
    scene.begin({ kind: "store-hang", target: n3.place, forMs: 5000 });
    const approval = scene.stateOf(n1).last.index;
    scene.wait(20);
    corruptStore(n3);
    scene.compactBeyond(approval, [n1], 2000);
    const progress = scene.world.coreOf(n1).progress.get(scene.stateOf(n3).id);
    scene.until("n3 acknowledges the approval", () => progress.match >= approval);
    scene.wait(500);
    assert(progress.match + 1 < scene.stateOf(n1).firstIndex, "n3 is behind the start of the leader's log");
    assert(scene.count(/n3 error: .* asks the cluster for approval/) > 0, "n3 has found its corruption");
    assert(scene.count(/Setting the files/) === 0, "n2 keeps its directory");
  },
};

export const corruptionDuringStop: Story = {
  title: "corruption that a server meets while it stops is repaired after its next start",
  world: { ...world, limits: { ...smallLimits, logTailEntries: 1000 } },
  script(scene, [n1, n2, n3]) {
    scene.elect(n1);
    n3.kill();
    for (let puts = 0; puts < 20; puts++) scene.put(undefined, 1000);
    // After a restart, n1 must read the entries for n3 from its disk.
    n1.kill();
    scene.start(n1);
    scene.elect(n1);
    scene.start(n3);
    scene.see(/n3→n1 heartbeat-reply/);
    rotLoggedValue(n1.disk);
    n1.isDamaged = true;
    n2.pause(200);
    n1.stop();
    scene.see(/n1 warn: Leave the .* as it is/);
    scene.see(/n1 warn: Setting the files/);
  },
};

export const droppedSuccessor: Story = {
  title: "a successor that is dropped before it hears that it was let in goes on waiting for its place",
  world,
  script(scene, all) {
    const [n1, , n3] = all;
    scene.elect(n1);
    const learners = () => scene.world.coreOf(n1).configuration.learners.length;
    n3.kill();
    scene.lose("twin", n3);
    const successor = all.at(-1);
    scene.until("the leader lets the successor in", () => learners() === 1);
    scene.cut([successor], [n1]);
    scene.start(n3);
    scene.until("the leader drops it", () => learners() === 0);
    assert(!successor.holdsNode, "the successor has not heard of its admission");
    scene.world.net.healAll();
    scene.see(/n3b error: .* asks the cluster for approval/);
    scene.wait(2000);
    assert(successor.deaths === 0, "the successor keeps running");
  },
};

export const returnedVolumeWiped: Story = {
  title: "a volume that is back, and is wiped before its server starts, counts as lost",
  world,
  script(scene, [n1, n2, n3]) {
    scene.elect(n1);
    assert(scene.lose("old-volume", n3, { downMs: 100 }), "the volume is lost");
    scene.wait(150);
    assert(!n3.isUp && n3.disk.files().size > 0, "the volume is back, and no server runs on it");
    assert(scene.lose("wipe", n3), "the volume is wiped");
    assert(!scene.lose("wipe", n2), "the simulator spares a second volume");
  },
};
