import { assert } from "../../../../src/lib/assert.ts";
import type { Scene } from "../scene.ts";
import type { SimMachine } from "../sim-machine.ts";
import { busyClients, type Story, smallLimits } from "../story.ts";

/** Nothing but a purge shortens the log. */
const limits = { ...smallLimits, logTailEntries: 100_000 };

function filesWith(text: string, { disk }: SimMachine): string[] {
  return [...disk.files()].filter(([, bytes]) => Buffer.from(bytes).includes(text)).map(([path]) => path);
}

function hasFinished({ server }: SimMachine): boolean {
  return JSON.parse(server!.monitor.statusJson()).purge.step === undefined;
}

/** Puts a value, and overwrites it once all running members have it. */
function plant(scene: Scene, machines: readonly SimMachine[]): string {
  const client = scene.world.clients.at(-1)!;
  const secret = `${client.newValue()}-secret`;
  let outcome: string | undefined;
  scene.world.timeline.after(0, undefined, () => {
    void client
      .run({ operation: "put", key: "k1", value: secret })
      .then((ended) => (outcome = ended.outcome));
  });
  scene.until("the secret is stored", () => outcome === "ok");
  scene.awaitInStep();
  scene.until("all have the secret", () => machines.every((each) => filesWith(secret, each).length > 0));
  scene.put();
  return secret;
}

/** Returns a function that waits for the end of the purge, and searches all files. */
function beginPurge(scene: Scene, machines: readonly SimMachine[], secret: string): () => void {
  let outcome: string | undefined;
  scene.world.timeline.after(0, undefined, () => {
    void scene.world.clients[0]!.client.purge().then(
      () => (outcome = "ok"),
      (error) => (outcome = error.message),
    );
  });
  return () => {
    scene.until("the purge ends", () => outcome);
    assert(outcome === "ok", `the purge succeeds, and does not say: ${outcome}`);
    const left = machines.flatMap((each) => filesWith(secret, each));
    assert(left.length === 0, `no file has the secret, not even ${left}`);
  };
}

export const purgeWithMemberDown: Story = {
  title: "a member that has missed a purge gets a snapshot, and purges too",
  world: { clients: busyClients, limits },
  script(scene, all) {
    const [n1, , n3] = all;
    scene.elect(n1);
    const secret = plant(scene, all);
    n3.kill();
    const end = beginPurge(scene, all, secret);
    scene.see(/n1 info: The purge .* has finished/);
    scene.start(n3);
    end();
    assert(scene.count(/n3 has the state/) > 0, "n3 has needed a snapshot");
  },
};

/** One seed crashes at every eleventh operation, so eleven seeds in a row cover all. */
const stride = 11;

export const purgeWithCrashes: Story = {
  title: "a purge survives a kill or a power cut before any of its operations on the disk",
  world: { limits },
  script(scene, all) {
    scene.elect(all[0]);
    for (let operations = scene.world.plan.seed % stride, hasDied = true; hasDied; operations += stride) {
      const [victim, secret] = [all[operations % 3], plant(scene, all)];
      const end = beginPurge(scene, all, secret);
      const die = () => (operations % 2 === 0 ? victim.kill() : victim.cutPower("torn", true));
      scene.see(new RegExp(`${victim.name} info: Purging`), () => victim.disk.stopAt("", operations, die));
      while (victim.isUp && !hasFinished(victim)) scene.wait(50);
      hasDied = !victim.isUp;
      assert(hasDied || operations > 20, "a purge has many operations");
      if (hasDied) scene.start(victim);
      else victim.disk.stopAt("", 0, () => {});
      end();
    }
  },
};
