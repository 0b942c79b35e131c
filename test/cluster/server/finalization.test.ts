/** The rise to the next release's level waits, so that members can be rolled back. `testLevel` stands for that level. */
import { expect, test } from "bun:test";
import { clientEndsOf, KVClient } from "../../../src/client/kv-client.ts";
import type { ServerConfig } from "../../../src/config/config.ts";
import { method } from "../../../src/rpc/method.ts";
import { mayForward } from "../../../src/rpc/request.ts";
import { ownSource } from "../../../src/service/caller.ts";
import {
  firstReleaseOf,
  minClusterLevel,
  supportedLevel,
  testLevel,
} from "../../../src/wire/feature-level.ts";
import { clusterLogin } from "../../../src/wire/users/login.ts";
import { type Machine, World } from "../../support/simulated/world.ts";
import { backupOf, prepare } from "../../support/state/prepared.ts";
import { RawClient } from "../service/raw-client.ts";
import { tryTest } from "./test-command.ts";

const waitMs = 6_000;
const waitFile = "data/standby-seed/upgrade-wait";
const after = (finalizeAfterMs: number | "never") => ({ upgrade: { finalizeAfterMs } });

class Stage extends World {
  override upgrade = after(waitMs).upgrade;

  /** Starts a cluster of the present release. */
  static async start(count = 3): Promise<Stage> {
    const stage = new Stage(count);
    stage.start();
    await stage.until(() => stage.leader !== undefined, "a leader");
    await stage.run(300);
    return stage;
  }

  /** Starts a cluster, and upgrades its members, each with its own settings. */
  static async upgraded(...configs: Partial<ServerConfig>[]): Promise<Stage> {
    const stage = await Stage.start();
    for (const machine of stage.machines) await stage.restart(machine, testLevel, configs[machine.place]);
    return stage;
  }

  get follower(): Machine {
    return this.machines.find((machine) => machine !== this.leader && machine.isRunning)!;
  }

  get isFinalized(): boolean {
    return this.machines.some(({ server }) => server?.services.member?.db.featureLevel === testLevel);
  }

  async restart(machine: Machine, level: number, config = {}): Promise<void> {
    await machine.stop();
    machine.level = level;
    machine.start(config);
    await this.run(300);
    await this.until(() => this.leader !== undefined, "a leader after a restart");
  }

  async ask(use) {
    const client = this.client();
    const result = await this.wait(use(client).catch((error) => error));
    await this.wait(client.close());
    return result;
  }

  status() {
    return this.ask((client) => client.upgradeStatus());
  }

  /** The level must stay for `leastMs`, and rise within the time that restarts and the leader's questions may add. */
  async expectFinalizedAfter(leastMs: number): Promise<void> {
    await this.run(leastMs);
    expect(this.isFinalized).toBe(false);
    await this.until(() => this.isFinalized, "the upgrade is finalized", 3_500);
    await this.stop();
  }
}

test("this release names the first release of its level", () => {
  expect(firstReleaseOf(supportedLevel)).toBeString();
});

test("the level rises when the wait after the last upgrade is over, and the status says when", async () => {
  const stage = await Stage.start();
  expect(await stage.status()).toMatchObject({ state: "current", pending: [], finalizesInMs: undefined });
  for (const machine of stage.machines.slice(0, 2)) await stage.restart(machine, testLevel);
  await stage.run(waitMs + 1_000);
  expect(await stage.status()).toMatchObject({ state: "mixed", targetLevel: supportedLevel });
  await stage.restart(stage.machines[2]!, testLevel);
  const status = await stage.status();
  expect(status).toMatchObject({
    state: "waiting",
    targetLevel: testLevel,
    pending: ["a command for tests"],
  });
  expect(status.finalizesInMs).toBeWithin(waitMs - 1_000, waitMs + 1);
  expect(await tryTest(stage)).toMatchObject({
    status: "ErrLevel",
    text: expect.stringContaining('run "kvraft upgrade finalize"'),
  });
  expect(stage.leader!.lines.join()).toContain("can be rolled back until the upgrade is finalized");
  await stage.expectFinalizedAfter(status.finalizesInMs - 200);
});

test("during the wait all members are rolled back, and lose nothing", async () => {
  const stage = await Stage.upgraded();
  await stage.ask((client) => client.put("written", "by the new release"));
  await stage.run(waitMs - 2_000);
  for (const machine of stage.machines) await stage.restart(machine, supportedLevel);
  await stage.run(waitMs);
  expect(await stage.ask((client) => client.get("written"))).toBe("by the new release");
  expect(await stage.status()).toMatchObject({ state: "current", level: supportedLevel });
  await stage.stop();
});

test("a restart of the cluster keeps the waited time, and the downtime does not count", async () => {
  const stage = await Stage.upgraded();
  await stage.run(4_000);
  await stage.stop();
  stage.clock.run(10 * waitMs);
  stage.start();
  await stage.expectFinalizedAfter(1_500);
});

test("a boot of the previous release starts the wait anew, also if no other member has seen it", async () => {
  const stage = await Stage.upgraded();
  await stage.run(waitMs - 1_500);
  await stage.stop();
  const [first] = stage.machines;
  first.level = supportedLevel;
  first.start();
  await stage.run(100);
  await first.stop();
  // Releases after 0.9.0 leave the file alone.
  expect(first.disk.exists(waitFile)).toBe(true);
  first.level = testLevel;
  stage.start();
  await stage.expectFinalizedAfter(waitMs);
});

test("a clock that jumps ahead, a power cut and a corrupt file end no wait", async () => {
  const stage = await Stage.upgraded();
  for (const machine of stage.machines) machine.clock!.skewMs = 30 * 86_400_000;
  await stage.run(2_000);
  await stage.stop();
  for (const { disk } of stage.machines) disk.open(waitFile, "write").write(18, Uint8Array.of(0x7f));
  stage.start();
  await stage.run(2_000);
  for (const machine of stage.machines) machine.crash("lost");
  stage.start();
  await stage.expectFinalizedAfter(waitMs - 200);
});

test("the strictest member's setting counts, whichever member leads", async () => {
  const stage = await Stage.upgraded(after(0), after(waitMs), after(0));
  if (stage.leader === stage.machines[1]) await stage.ask((client) => client.transferLeadership());
  await stage.run(1_500);
  expect(stage.leader).not.toBe(stage.machines[1]);
  expect((await tryTest(stage)).text).toContain("kvraft upgrade finalize");
  await stage.expectFinalizedAfter((await stage.status()).finalizesInMs - 200);
});

test("the removal of the last member that was not upgraded begins the wait", async () => {
  const stage = await Stage.start();
  const old = stage.machines[2]!;
  const { nodeId } = old.server!.services.member!;
  for (const machine of stage.machines.slice(0, 2)) await stage.restart(machine, testLevel);
  await old.stop();
  await stage.run(waitMs + 1_000);
  expect(await stage.ask((client) => client.changeMembers({ remove: [nodeId] }))).toBeUndefined();
  await stage.expectFinalizedAfter(waitMs - 500);
});

test("two levels behind, the wait does not run while a member supports only the next level", async () => {
  const stage = new Stage(3);
  for (const machine of stage.machines) machine.start({ levelMax: supportedLevel - 1 });
  await stage.until(() => stage.leader !== undefined, "a leader");
  const old = stage.machines[2]!;
  const { nodeId } = old.server!.services.member!;
  for (const machine of stage.machines)
    await stage.restart(machine, machine === old ? supportedLevel : testLevel, { levelMax: testLevel });
  await stage.run(waitMs + 3_000);
  expect(await stage.status()).toMatchObject({ state: "mixed", level: supportedLevel - 1 });
  await old.stop();
  expect(await stage.ask((client) => client.changeMembers({ remove: [nodeId] }))).toBeUndefined();
  await stage.expectFinalizedAfter(waitMs - 500);
});

test("with never, only the call finalizes, also through a follower, and it can be repeated", async () => {
  const stage = await Stage.upgraded(after(0), after(0), after("never"));
  await stage.run(waitMs);
  expect(await stage.status()).toMatchObject({ state: "waiting", finalizesInMs: undefined });
  const raw = new RawClient(stage, stage.follower);
  const reply = raw.call(method.finalizeUpgrade, 5000, (body) => body.varint(testLevel), mayForward);
  await stage.until(() => reply.status !== undefined, "a reply");
  expect([reply.status, (await tryTest(stage)).status]).toEqual(["OK", "OK"]);
  expect(await stage.ask((client) => client.finalizeUpgrade(testLevel))).toBeUndefined();
  expect(await stage.status()).toMatchObject({ state: "current", level: testLevel, rollbackTo: undefined });
  await stage.wait(raw.close());
  await stage.stop();
});

test("the call is refused while a member is old or away, or levelMax holds the level", async () => {
  const stage = await Stage.start();
  const finalize = () => stage.ask((client) => client.finalizeUpgrade(testLevel, { timeoutMs: 1_000 }));
  const { follower } = stage;
  await stage.restart(follower, testLevel);
  const direct = new KVClient(clientEndsOf([follower.address], stage), { env: stage });
  expect(await stage.rejectionOf(direct.finalizeUpgrade(testLevel))).toMatchObject({
    code: "ErrLevel",
    message: expect.stringContaining("upgrade the members that are too old"),
  });
  await stage.wait(direct.close());
  for (const machine of stage.machines) await stage.restart(machine, testLevel, { levelMax: supportedLevel });
  expect(await finalize()).toMatchObject({ code: "ErrLevel", message: expect.stringContaining("levelMax") });
  expect(await stage.status()).toMatchObject({ targetLevel: supportedLevel, levelMax: supportedLevel });
  for (const machine of stage.machines) await stage.restart(machine, testLevel);
  await stage.follower.stop();
  expect(await finalize()).toMatchObject({ message: expect.stringMatching(/too old|not connected/) });
  expect(await stage.status()).toMatchObject({ state: "unknown", members: { length: 3 } });
  expect(stage.isFinalized).toBe(false);
  await stage.stop();
});

test("a member that was reserved and never started does not hold up the finalization", async () => {
  const stage = await Stage.upgraded();
  const { membership } = stage.leader!.server!.services.member!;
  await stage.wait(
    membership.add(
      { source: ownSource, login: clusterLogin, timeoutMs: 5_000, isGone: false },
      ["http://sim:7009"],
      false,
    ),
  );
  expect(
    (await stage.ask((client) => client.status())).flatMap(({ reserved = [] }) => reserved),
  ).not.toBeEmpty();
  await stage.expectFinalizedAfter(waitMs - 1_000);
});

test("a restored cluster rises at once to the last level that does not wait, and then waits", async () => {
  const stage = new Stage(3);
  for (const machine of stage.machines) {
    await prepare(machine.disk, machine.config, backupOf("a"));
    machine.level = testLevel;
  }
  stage.start();
  await stage.until(() => stage.leader !== undefined, "a leader");
  await stage.run(300);
  expect(await stage.status()).toMatchObject({ state: "waiting", level: minClusterLevel });
  await stage.expectFinalizedAfter(waitMs - 1_000);
});
