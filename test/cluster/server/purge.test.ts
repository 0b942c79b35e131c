/** Each test plants a secret, and then searches the bytes of the members' files for it. */
import { expect, test } from "bun:test";
import {
  clientEndsOf,
  KVClient,
  operations,
  type PurgedMember,
  type PurgeReport,
} from "../../../src/client/kv-client.ts";
import { minClusterLevel } from "../../../src/wire/feature-level.ts";
import { type Machine, World } from "../../support/simulated/world.ts";

const secret = "hunter2-5f1c0b7e9a3d";

function filesWithSecret({ disk }: Machine): string[] {
  return [...disk.snapshot().keys()].filter((path) => Buffer.from(disk.raw(path)).includes(secret));
}

const purgeOf = (machine: Machine) => JSON.parse(machine.server!.monitor.statusJson()).purge;

class Stage extends World {
  readonly admin = this.client();
  /** The last report of `purge`. */
  progress: PurgeReport | undefined;

  /** The secret is in the log, in a table, and in the stored result of an idle session. Then it is deleted. */
  static async planted(count = 3, seed = 1): Promise<Stage> {
    const stage = new Stage(count, seed, { memtableBytes: 64 << 10, segmentBytes: 64 << 10 });
    stage.start();
    const [{ admin }, reader] = [stage, stage.client()];
    await stage.wait(admin.put("password", secret));
    await stage.wait(
      reader.transaction().then(operations.get("password"), operations.put("seen", "1")).run(),
    );
    for (let at = 0; at < 40; at++) await stage.wait(admin.put(`filler/${at}`, "x".repeat(4000)));
    await stage.wait(admin.delete("password"));
    for (const machine of stage.machines)
      await stage.until(
        () => filesWithSecret(machine).some((path) => path.endsWith(".run")),
        "a table has it",
      );
    return stage;
  }

  get follower(): Machine {
    return this.machines.find((machine) => machine !== this.leader && machine.isRunning)!;
  }

  purge(options = {}): Promise<PurgeReport> {
    const onProgress = (progress: PurgeReport): void => {
      this.progress = progress;
    };
    return this.admin.purge({ onProgress, ...options });
  }

  reportOn({ address }: Machine): PurgedMember | undefined {
    return this.progress?.members.find((member) => member.address === `sim:${address.port}`);
  }

  async expectClean(): Promise<void> {
    expect(this.machines.flatMap(filesWithSecret)).toEqual([]);
    expect(await this.wait(this.admin.count({ prefix: "filler/" }))).toBe(40);
    await this.stop();
  }
}

test("a purge under load clears the running members, names the one that is down, and ends after its return", async () => {
  const stage = await Stage.planted();
  const down = stage.follower;
  await down.stop();
  // The leader would keep these entries for the member that is down.
  await stage.wait(stage.admin.put("password", secret));
  await stage.wait(stage.admin.delete("password"));
  let [isDone, writes] = [false, 0];
  const client = stage.client();
  const load = (async () => {
    for (; !isDone; writes++) await client.increment("counter");
  })();
  const purging = stage.purge().finally(() => (isDone = true));
  const others = stage.machines.filter((machine) => machine !== down);
  await stage.until(
    () => others.every((each) => stage.reportOn(each)?.step === "finished"),
    "two have finished",
  );
  expect(others.flatMap(filesWithSecret)).toEqual([]);
  await stage.run(300);
  expect([isDone, stage.reportOn(down)?.step]).toEqual([false, "unreachable"]);
  down.start();
  expect((await stage.wait(purging)).members.map(({ step }) => step)).toEqual(Array(3).fill("finished"));
  await stage.wait(load);
  expect(await stage.wait(client.get("counter"))).toBe(`${writes}`);
  await stage.expectClean();
});

for (const who of ["leader", "follower"] as const)
  for (const fate of ["lost", "kept"] as const)
    test(`a ${who} that crashes at each change of its files, with unsynced writes ${fate}, finishes`, async () => {
      const steps = new Set<string | undefined>();
      for (let changes = 0, isFinished = false; !isFinished; changes++) {
        const stage = await Stage.planted();
        const victim = stage[who]!;
        const purging = stage.purge();
        const namesOf = () => `${[...victim.disk.snapshot().keys()]} ${purgeOf(victim)!.step}`;
        await stage.until(() => purgeOf(victim) !== undefined, "the purge is applied");
        for (let [seen, names] = [0, namesOf()]; seen < changes && !isFinished; seen++, names = namesOf()) {
          await stage.until(() => namesOf() !== names, "a file or the step changes");
          isFinished = purgeOf(victim)!.finishedIndex > 0;
        }
        steps.add(purgeOf(victim)!.step);
        victim.crash(fate);
        victim.start();
        await stage.wait(purging);
        await stage.expectClean();
      }
      expect([...steps]).toEqual(expect.arrayContaining(["store", undefined]));
    }, 120_000);

test("a member that has finished does not purge again after a restart", async () => {
  const stage = await Stage.planted(1);
  await stage.wait(stage.purge());
  const [machine] = stage.machines as [Machine];
  await machine.stop();
  machine.start();
  await stage.wait(stage.admin.get("seen"));
  await stage.run(200);
  expect(purgeOf(machine)!.finishedIndex).toBe(purgeOf(machine)!.index);
  expect(machine.lines.join()).not.toContain("Purging");
  await stage.expectClean();
});

test("a purge waits for a snapshot that is being read, names it, and lets it end", async () => {
  const stage = await Stage.planted(1);
  const [machine] = stage.machines as [Machine];
  for (let at = 0; at < 8; at++) await stage.wait(stage.admin.put(`large/${at}`, "x".repeat(500_000)));
  const snapshot = await stage.wait(stage.client().snapshot({ fresh: true }));
  const purging = stage.purge();
  await stage.until(() => stage.reportOn(machine)?.step === "readers", "only the readers are left");
  await stage.run(500);
  expect(stage.reportOn(machine)).toMatchObject({
    step: "readers",
    waitsFor: expect.stringContaining("a backup"),
  });
  expect(filesWithSecret(machine)).not.toEqual([]);
  await stage.wait(Array.fromAsync(snapshot));
  await stage.wait(purging);
  await stage.expectClean();
});

test("a purge waits for a feed that has not read the discarded history", async () => {
  const stage = await Stage.planted(1);
  const [machine] = stage.machines as [Machine];
  const feed = machine.server!.services.member!.changes.openFeed(() => {});
  const purging = stage.purge();
  await stage.until(
    () => /continuous backup has not read/.test(stage.reportOn(machine)?.waitsFor ?? ""),
    "named",
  );
  expect(filesWithSecret(machine)).not.toEqual([]);
  feed.close();
  await stage.wait(purging);
  await stage.expectClean();
});

test("a purge waits for the spool of a backup, and lists the directories that only an operator deletes", async () => {
  const stage = await Stage.planted(1);
  const [machine] = stage.machines as [Machine];
  for (const directory of ["data/kvraft-spool-upload-1", "data/set-aside/store"]) {
    machine.disk.createFolder(directory);
    machine.disk.open(`${directory}/file`, "create").close();
  }
  const purging = stage.purge();
  await stage.until(
    () => /kvraft-spool-upload-1/.test(stage.reportOn(machine)?.waitsFor ?? ""),
    "it is named",
  );
  machine.disk.remove("data/kvraft-spool-upload-1/file");
  expect((await stage.wait(purging)).members[0]!.oldCopies).toEqual(["data/set-aside"]);
  await stage.expectClean();
});

test("a member without free space says so, and finishes when it has some", async () => {
  const stage = await Stage.planted();
  const machine = stage.follower;
  await machine.stop();
  machine.diskBytes = 1 << 30;
  machine.start();
  await stage.run(500);
  machine.diskBytes = machine.disk.usedBytes + 100_000;
  const purging = stage.purge();
  await stage.until(() => /space/.test(stage.reportOn(machine)?.waitsFor ?? ""), "the disk is named");
  machine.diskBytes = 1 << 30;
  await stage.wait(purging);
  await stage.expectClean();
});

test("after the time limit the error names the missing member, which purges without a further command", async () => {
  const stage = await Stage.planted();
  const down = stage.follower;
  await down.stop();
  expect(await stage.rejectionOf(stage.purge({ timeoutMs: 3000 }))).toMatchObject({
    code: "Deadline",
    outcome: "unknown",
    message: expect.stringContaining(
      `finished: sim:${down.address.port} is unreachable, and purges when it returns.`,
    ),
  });
  down.start();
  await stage.until(() => (purgeOf(down)?.finishedIndex ?? 0) > 0, "it has finished");
  await stage.expectClean();
});

test("a purge up to a revision keeps the later history, and refuses a future revision", async () => {
  const stage = await Stage.planted(1);
  const { admin } = stage;
  await stage.wait(admin.put("later", "1"));
  const revision = (await stage.wait(admin.getRecord("later")))!.modified;
  await stage.wait(admin.put("later", "2"));
  expect(await stage.rejectionOf(stage.purge({ revision: revision + 2 }))).toMatchObject({
    code: "ErrRevision",
    message: expect.stringContaining(`does not exist yet; the current revision is ${revision + 1}`),
  });
  expect((await stage.wait(stage.purge({ revision }))).oldestRevision).toBe(revision);
  expect(await stage.wait(admin.get("later", { revision }))).toBe("1");
  expect((await stage.wait(stage.purge({ revision: 1 }))).oldestRevision).toBe(revision);
  await stage.expectClean();
});

test("a purge does not wait for a snapshot that its member has installed", async () => {
  const stage = await Stage.planted();
  const late = stage.follower;
  await late.stop();
  await stage.rejectionOf(stage.purge({ timeoutMs: 3000 }));
  late.start();
  await stage.until(() => (purgeOf(late)?.finishedIndex ?? 0) > 0, "it has finished");
  expect(late.lines.join()).toContain("Fetching the state");
  await stage.wait(stage.purge({ timeoutMs: 10_000 }));
  await stage.expectClean();
});

test("a client that reaches only one member follows the purge of all", async () => {
  const stage = await Stage.planted();
  const client = new KVClient(clientEndsOf([stage.follower.address], stage), { env: stage, pinned: true });
  expect((await stage.wait(client.purge())).members).toHaveLength(3);
  await stage.expectClean();
});

test("before the upgrade is finalized, a purge is refused and compacts nothing", async () => {
  const world = new World(1);
  world.machines[0]!.start({ levelMax: minClusterLevel });
  const client = world.client();
  for (const value of ["1", "2"]) await world.wait(client.put("a", value));
  expect(await world.rejectionOf(client.purge())).toMatchObject({ code: "ErrLevel", outcome: "refused" });
  expect(await world.wait(client.get("a", { revision: 2 }))).toBe("1");
  await world.stop();
});
