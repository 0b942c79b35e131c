// Goal: what the status says of the backups is what the store has, and they stay this cluster's own.

import { afterAll, expect, test } from "bun:test";
import { readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { forkSidesOf } from "../../../src/backup/chain/forks.ts";
import { decodeIncrement } from "../../../src/backup/chain/increment.ts";
import { Lineage } from "../../../src/backup/chain/lineage.ts";
import { backupMemberSideOf } from "../../../src/backup/schedule/backup-member-calls.ts";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { encodeStateChange } from "../../../src/wire/history/change-codec.ts";
import { cleanUp } from "../../support/state/directories.ts";
import { checkMs, Site } from "./site.ts";

afterAll(cleanUp);

async function begun(settings = {}, config = {}, more = {}) {
  const site = new Site(1, settings, config, { count: 1, ...more });
  site.store.stepMs = 5;
  const isContinuous = site.settings.continuousMs !== undefined;
  await (isContinuous ? site.settle() : site.until(() => site.status.last, "a backup"));
  await site.put("who", "production");
  if (isContinuous) await site.settle();
  return { site, store: site.store, world: site.world };
}

const who = async (restored) =>
  fromUtf8((await restored).rows.find(({ key }) => key && fromUtf8(key) === "who").value);
const refusalOf = (restored) =>
  restored.then(
    () => "restored",
    ({ message }) => message,
  );
const filesIn = (question) => question.match(/kvraft-[^/\s]*\.kvraft(-log)?(?=,)/g);
const answersTo = async (store, question) =>
  Promise.all(filesIn(question).map((name) => who(store.restore({}, name))));
const fullsOf = (store) => store.chains.flatMap(({ name }) => name ?? []);

test.each([1, 3])("a copy of %d members forks, both sides say so, and a restore asks", async (count) => {
  const { site, store } = await begun({}, {}, { count });
  const copy = site.copy(2);
  for (const each of [copy, site]) await each.put("who", each === site ? "production 2" : "copy");
  for (const each of [site, copy])
    await each.until(() => each.status.fork && each.status.last, "the fork is seen");
  for (const each of [site, copy]) await each.settle();
  expect([site.count("have forked"), copy.count("have forked")]).toEqual([1, 1]);
  for (const status of site.statuses) expect(status.fork).toContain("saved by ");
  const question = await refusalOf(store.restore());
  expect(question).toContain("the backups are of 3 clusters");
  expect(await answersTo(store, question)).toEqual(expect.arrayContaining(["production 2", "copy"]));
  expect(await refusalOf(store.restore({ revision: 3 }))).toContain("name a file");
  expect(await who(store.restore({ revision: 2 }))).toBe("production");
  const sides = await forkSidesOf(store.chains, new Lineage(store.storage));
  expect(sides.filter(({ parent }) => parent !== undefined)).toHaveLength(2);

  copy.destroy();
  const own = /-i\w+/.exec(site.status.last)[0];
  for (const name of store.names) if (!name.includes(own)) rmSync(store.pathOf(name));
  await site.until(() => site.status.fork === undefined, "the fork is over");
  expect(await who(store.restore())).toBe("production 2");
});

test.each([
  ["with", {}],
  ["without", { continuousMs: undefined }],
])("%s increments, a copy's rotation leaves production its backups", async (_, settings) => {
  const { site, store } = await begun({ everyMs: 2_000, keep: 3, ...settings });
  await store.run(6_000);
  await site.world.stop();
  const copy = site.copy(2);
  await copy.put("who", "copy");
  await copy.until(() => copy.count("made the backup") === 1, "the copy's backup");
  const before = fullsOf(store);
  await site.restart();
  await store.run(16_000);
  const fulls = fullsOf(store);
  expect(fulls).toEqual(expect.arrayContaining(before.slice(1)));
  const own = fulls.filter((name) => name.includes(/-i\w+/.exec(site.status.last)[0]));
  expect(own.length).toBeWithin(3, 5);
  for (const name of own) expect(await who(store.restore({}, name))).toBe("production");
});

test("the branches of a copy are told apart by their changes", async () => {
  const site = new Site(1, {}, {}, { count: 1 });
  const { store } = site;
  await site.settle();
  const copy = site.copy(2, { isStopped: true });
  copy.start(copy.world.machines[0]);
  await copy.settle();
  // Both save before either looks at the store again.
  await Promise.all([site, copy].map((each) => each.put("who", each === site ? "production" : "copy")));
  await copy.put("more");
  await site.until(() => [site, copy].every(({ status }) => status.savedRevision >= 2), "both have saved");
  for (const each of [site, copy]) each.destroy();
  for (const name of store.names) if (name.includes("-i")) rmSync(store.pathOf(name));
  const question = await refusalOf(store.restore());
  expect(question).toContain("the backups have two histories");
  expect(await answersTo(store, question)).toContainAllValues(["production", "copy"]);
});

test("a restore asks although production's branch has ended several chains ago, and its copy has run on", async () => {
  const site = new Site(1, { everyMs: 3_000 }, {}, { count: 1 });
  const { store } = site;
  await site.settle();
  const copy = site.copy(2, { isStopped: true });
  copy.start(copy.world.machines[0]);
  await copy.settle();
  await Promise.all([site.put("who", "production"), copy.put("who", "copy")]);
  await site.settle();
  site.destroy();
  while (copy.count("made the backup") < 3) await copy.put("more").then(() => store.run(500));
  const question = await refusalOf(store.restore());
  expect(question).toContain("the backups are of 2 clusters");
  expect(new Set(await answersTo(store, question))).toEqual(new Set(["production", "copy"]));
});

test("a restore asks when only the copy still has the moment", async () => {
  const { site, store } = await begun({ everyMs: 3_000 });
  const copy = site.copy(2);
  for (const each of [copy, site]) await each.put("who", each === site ? "production 2" : "copy");
  for (const each of [site, copy])
    await each.until(() => each.status.fork && each.status.last?.includes("-i"), "the fork is seen");
  const revision = await copy.put("more");
  await copy.settle();
  const ofCopy = /-i\w+/.exec(copy.status.last)[0];
  copy.destroy();
  while ((await site.put("later")) <= revision);
  const made = site.count("made the backup");
  await site.until(() => site.count("made the backup") > made + 1, "a later backup");
  const { last } = site.status;
  site.destroy();
  // Rotation leaves production only its last backup.
  for (const name of store.names)
    if (!name.includes(ofCopy) && !last.endsWith(name)) rmSync(store.pathOf(name));
  const question = await refusalOf(store.restore({ revision }));
  expect(question).toContain("name a file");
  expect(await answersTo(store, question)).toContainAllValues(["production 2", "copy"]);
});

test("a wrong clock beside a gap is no reason to ask, when the writers and the log tell the order", async () => {
  const { site, store, world } = await begun({ everyMs: 3_000 });
  const earlier = store.names;
  await site.put("in the gap");
  const [machine] = world.machines;
  machine.skewMs = machine.clock.skewMs = -3_600_000;
  await site.put("who", "after the gap");
  const made = site.count("made the backup");
  await site.until(() => site.count("made the backup") > made + 1, "a later backup");
  const { last } = site.status;
  site.destroy();
  for (const name of store.names)
    if (!earlier.includes(name) && !last.endsWith(name)) rmSync(store.pathOf(name));
  const [old, next] = store.chains.toSorted((a, b) => a.full.revision - b.full.revision);
  expect(next.full.revision).toBeGreaterThan(old.reach.revision);
  expect(next.full.timeMs).toBeLessThan(old.full.timeMs - 60_000);
  expect(await who(store.restore())).toBe("after the gap");
});

test("a saver whose successor fails takes the work back", async () => {
  const { site, store, world } = await begun({ everyMs: 6_000 }, {}, { count: 3 });
  const [first, [second, third]] = [site.saver, world.machines.filter((machine) => machine !== site.saver)];
  third.crash();
  Object.assign(site, { fault: "refused", faultyMachine: first });
  await site.put("a");
  await site.until(() => site.statuses[second.place].saver, "the second one's claim");
  site.faultyMachine = second;
  await store.run(9_000);
  expect([site.statuses[first.place].saver, site.count("made the backup")]).toEqual(["saving", 2]);
});

test("a cluster that was set back to copies of its directories leaves the chain of its lost future alone", async () => {
  const { site, store } = await begun();
  const setBack = site.copy(2, { isStopped: true });
  await site.put("who", "lost");
  await site.settle();
  site.destroy();
  await setBack.restart();
  await setBack.put("who", "again");
  await setBack.settle();
  expect(await answersTo(store, await refusalOf(store.restore()))).toEqual(["lost", "again"]);
});

test("a forced single member begins an incarnation, and production goes on undisturbed", async () => {
  const { site, store } = await begun();
  const drill = site.copy(2, { isStopped: true });
  drill.start(drill.world.machines[0], {}, { isForced: true });
  await drill.put("who", "drill");
  await drill.settle();
  await store.run(3 * checkMs);
  expect([site.status.fork, drill.status.fork, site.count("made the backup")]).toEqual([
    undefined,
    undefined,
    1,
  ]);
  expect(await answersTo(store, await refusalOf(store.restore()))).toEqual(["production", "drill"]);
});

const harms = {
  "the store is emptied": (store) => store.names.map((name) => rmSync(store.pathOf(name))),
  "the full backup is cut short": (store) => truncateSync(store.pathOf(store.names.at(-1)), 20_000),
  "an increment is removed": (store) => rmSync(store.pathOf(store.names[0])),
  "an increment is cut short": (store) => truncateSync(store.pathOf(store.names[0]), 9),
};

test.each(
  Object.keys(harms).flatMap((harm) => [
    [harm, "runs"],
    [harm, "is stopped"],
  ]),
)("when %s while an idle cluster %s, the status says so, and a new chain begins", async (harm, state) => {
  const { site, store } = await begun({}, {}, { count: 3 });
  if (state === "is stopped") await site.world.stop();
  harms[harm](store);
  site.fault = "slow for backups";
  if (state === "is stopped") await site.restart();
  await site.until(
    () => site.statuses.every(({ gaps }) => gaps === 1),
    "the gap",
    state === "runs" ? 3 * checkMs : 9_000,
  );
  for (const status of site.statuses) {
    expect(status).not.toContainAnyKeys(["last", "savedRevision"]);
    expect(status.gap).toContain(store.directory);
  }
  site.fault = undefined;
  await site.settle();
  expect([await who(store.restore()), site.status.gaps]).toEqual(["production", 1]);
});

test("without increments, a backup that is removed is made again", async () => {
  const { site, store } = await begun({ continuousMs: undefined });
  harms["the store is emptied"](store);
  await site.until(() => site.count("made the backup") === 2, "another backup", 3 * checkMs);
  expect([await who(store.restore()), site.status.gaps]).toEqual(["production", 1]);
});

test("a store that loses every backup gets fewer and fewer, and keeps the old ones", async () => {
  const { site, store } = await begun({ keep: 1 });
  store.onWrite = (_, name) => rmSync(store.pathOf(name));
  rmSync(store.pathOf(store.names[0]));
  await store.run(30_000);
  expect(site.count("made the backup")).toBeWithin(4, 11);
  expect(fullsOf(store)).toHaveLength(1);
});

test("a rotation that the store refuses is shown until it works", async () => {
  const { site, store } = await begun({ everyMs: 2_000, keep: 1 });
  site.fault = "refused for removals";
  await site.until(() => site.status.rotationProblem?.includes("refused for removals"), "the problem");
  expect(site.status.problem).toBeUndefined();
  site.fault = undefined;
  await site.until(
    () => site.status.rotationProblem === undefined && fullsOf(store).length === 1,
    "the rotation",
  );
});

test.each(["away", "refused", "slow"])(
  "a store that is %s over many compactions makes no gap",
  async (fault) => {
    const spoolBounds = { memoryBytes: 8_192, diskBytes: 1 << 30 };
    const { site, store, world } = await begun({ keep: 2 }, {}, { count: 3, spoolBounds });
    for (const compactions of [280, 10, 10]) {
      site.fault = fault;
      const { savedRevision } = site.status;
      for (let round = 0; round < compactions; round++)
        await site.put("a").then(() => world.wait(site.client.compact()));
      await store.run(3_000);
      expect(site.status.savedRevision).toBe(savedRevision);
      site.fault = undefined;
      await site.settle();
      await site.until(() => site.statuses.filter(({ saver }) => saver).length === 1, "one saver");
    }
    await store.run(checkMs);
    expect([await store.stretches(), site.status.gaps]).toEqual([[["span", 1, 302]], 0]);
  },
);

test("a full spool makes a gap, which is counted, and takes nothing from the past", async () => {
  const spoolBounds = { memoryBytes: 8_192, diskBytes: 8_192 };
  const { site, store, world } = await begun({ keep: 2 }, {}, { spoolBounds });
  for (let outage = 1; outage <= 3; outage++) {
    site.fault = "away";
    for (let round = 0; round < 400; round++)
      await site.put("a").then(() => world.wait(site.client.compact()));
    site.fault = undefined;
    await site.settle();
    await site.until(() => site.status.gaps === outage, "the gap is counted");
  }
  await store.run(4 * checkMs);
  expect([await who(store.restore({ revision: 2 })), (await store.restore()).backup.revision]).toEqual([
    "production",
    1202,
  ]);
});

test("a saver for which alone the store fails is relieved, and its spool closes the gap", async () => {
  const { site, store, world } = await begun({}, {}, { count: 3 });
  Object.assign(site, { fault: "away", faultyMachine: site.saver });
  for (const key of "abc") await site.put(key).then(() => world.wait(site.client.compact()));
  await site.settle();
  expect(site.saver).not.toBe(site.faultyMachine);
  site.fault = undefined;
  await site.until(() => site.statuses.filter(({ saver }) => saver).length === 1, "one saver");
  await store.run(checkMs);
  expect([await store.stretches(), site.status.gaps]).toEqual([[["span", 1, 5]], 0]);
});

test("a store that is slower than the rounds gets larger files, and the full backups keep their pace", async () => {
  const { site, store } = await begun({ everyMs: 3_000 });
  site.writeMs = 300;
  for (let count = 0; count < 150; count++) await site.put("a").then(() => store.run(100));
  expect(site.status.lagMs).toBeLessThan(1_500);
  expect(site.count("made the backup")).toBeGreaterThan(4);
  await site.settle();
  expect(await store.stretches()).toEqual([["span", 1, 152]]);
});

test("a time within changes that have waited for the store gets the users of that time", async () => {
  const { site, store, world } = await begun();
  site.fault = "away";
  await world.wait(site.client.users.add("anna", null));
  await site.put("a").then(() => store.run(500));
  const timeMs = world.clock.wallMs();
  await store.run(500);
  await world.wait(site.client.users.delete("anna"));
  await site.put("b").then(() => store.run(500));
  site.fault = undefined;
  await site.settle();
  expect([...(await store.restore({ timeMs })).machine.users.byName.keys()]).toEqual(["anna"]);
});

test.each([{}, { continuousMs: undefined }])(
  "a copy that keeps fewer backups, and checks more often, removes none of production's (%j)",
  async (settings) => {
    const { site, store } = await begun({ everyMs: 4_000, keep: 10, ...settings });
    await site.until(() => fullsOf(store).length === 4, "four backups");
    const copy = site.copy(2, { isStopped: true });
    Object.assign(copy.settings, { everyMs: 200, keep: 1 });
    const before = fullsOf(store);
    await copy.restart();
    await copy.until(() => copy.status.fork, "the fork");
    await store.run(3 * checkMs);
    expect(fullsOf(store)).toEqual(expect.arrayContaining(before));
  },
);

test("time without a leader does not shorten the window", async () => {
  const { site, store, world } = await begun(
    { everyMs: 10_000, keep: 2, continuousMs: undefined },
    {},
    { count: 3 },
  );
  const others = world.machines.filter((machine) => machine !== site.saver);
  for (const machine of others) machine.crash();
  await store.run(7_000);
  for (const machine of others) site.start(machine);
  const [first] = fullsOf(store);
  await site.until(() => site.count("made the backup") === 2, "the second backup");
  const sinceMs = store.nowMs;
  world.machines.map(({ clock }) => (clock.skewMs = 3_600_000));
  await site.until(() => !fullsOf(store).includes(first), "the rotation");
  expect(store.nowMs - sinceMs).toBeGreaterThan(9_500);
});

test("a restore test whose process is lost is reported as skipped", async () => {
  const { site } = await begun(
    { testEveryMs: 10_000 },
    {},
    { testError: new Error("its process ended with SIGKILL") },
  );
  await site.until(() => site.status.testSkipped?.includes("SIGKILL"), "the report");
});

test("a full backup that uploads slowly under compactions gets its chain", async () => {
  const site = new Site(1, {}, {}, { count: 1, fault: "slow for backups" });
  await site.store.run(2_000);
  for (let round = 0; round < 400; round++)
    await site.put("a").then(() => site.world.wait(site.client.compact()));
  site.fault = undefined;
  await site.settle();
  await site.store.run(checkMs);
  expect([await site.stretches(), site.count("made the backup")]).toEqual([[["span", 1, 401]], 1]);
});

test("with keep: 1, the old chain stays while it has changes that the new one lacks", async () => {
  const { site, store } = await begun({ everyMs: 4_000, keep: 1 });
  site.fault = "slow for backups";
  await store.run(5_000);
  await site.put("who", "during the upload");
  await site.settle();
  site.fault = "refused for increments";
  await site.until(() => site.count("made the backup") === 2, "the backup");
  site.settings.everyMs = 3_600_000;
  await store.run(4 * checkMs);
  expect(await who(store.restore())).toBe("during the upload");
});

test("a clock that leaps ahead again and again does not shorten the window", async () => {
  const { site, store, world } = await begun({ keep: 2 });
  for (let day = 1; day <= 4; day++) {
    world.machines[0].clock.skewMs = day * 86_400_000;
    await site.put("who", `day ${day}`);
    await site.until(() => site.count("made the backup") > day, "a backup");
  }
  await store.run(4 * checkMs);
  expect(await who(store.restore({ revision: 2 }))).toBe("production");
});

test.each([2, -2])(
  "a clock that was off by %d hours for a moment blocks neither the latest state nor a time",
  async (hours) => {
    const { site, store, world } = await begun();
    const [{ clock }] = world.machines;
    const timeOf = async (value) => {
      await site.put("who", value);
      await store.run(5_000);
      const timeMs = clock.wallMs();
      await store.run(5_000);
      return timeMs;
    };
    const early = await timeOf("early");
    await site.put("other");
    await site.settle();
    clock.skewMs = hours * 3_600_000;
    await timeOf("wrong");
    clock.skewMs = 0;
    await store.run(2_000);
    const late = await timeOf("late");
    await site.put("who", "last");
    // The chain with the wrong date must not come up again when its successor is no longer the newest.
    site.settings.everyMs = 2_000;
    for (let count = 0; count < 4; count++) await site.put("other").then(() => store.run(1_500));
    await site.settle();
    const points = [{}, { timeMs: early }, { timeMs: late }];
    expect(await Promise.all(points.map((point) => who(store.restore(point))))).toEqual([
      "last",
      "early",
      "late",
    ]);
  },
);

test("a time just before the snapshot of a full backup does not get its writes", async () => {
  const site = new Site(1, {}, {}, { count: 1, fault: "away" });
  const [{ store, world }, sent] = [site, []];
  await store.run(1_000);
  site.fault = undefined;
  while (site.count("made the backup") === 0)
    sent.push([world.clock.wallMs(), await site.put("who"), await store.run(30)]);
  const { full } = store.chains[0];
  // Its name has whole seconds, so by that it seems to be older than these writes.
  const late = sent.filter(([timeMs, revision]) => timeMs > full.timeMs && revision <= full.revision);
  expect(late.length).toBeGreaterThan(0);
  for (const [timeMs] of late)
    expect(await refusalOf(store.restore({ timeMs }))).toContain("the first saved state is");
});

test("a long chain is checked with a few pages, and in turn", async () => {
  const { site, store } = await begun({ continuousMs: 10 });
  while (store.names.length < 1_200)
    for (let at = 0; at < 100; at++) await site.put("a").then(() => store.run(15));
  await site.settle();
  site.listCount = 0;
  await store.run(10 * checkMs);
  expect(site.listCount).toBeWithin(10, 34);
  rmSync(store.pathOf(store.names[1_100]));
  await site.until(() => site.status.gaps === 1, "the gap", 4 * checkMs);
});

function flipByte(path, place = 0.5) {
  const [bytes, at] = [readFileSync(path), Math.floor(place * statSync(path).size)];
  writeFileSync(path, bytes.with(at, bytes[at] ^ 1));
}

test("the restore test passes at its pace, also across a restart", async () => {
  const { site, store } = await begun({ everyMs: 3_000, testEveryMs: 10_000 }, {}, { count: 3 });
  await site.until(() => site.statuses.every(({ testAgeMs }) => testAgeMs !== undefined), "a test");
  await site.restart();
  await store.run(4_000);
  expect(site.count("restore test passed")).toBe(1);
  await store.run(8_000);
  expect([site.count("restore test passed"), site.status.gaps]).toEqual([2, 0]);
});

test.each([
  ["the present chain's increment", {}, (store) => store.chains.at(-1).path[0].name],
  ["the present full backup", {}, (store) => store.chains.at(-1).name],
  ["an increment of the chain before", {}, (store) => store.chains.at(-2).path[0].name],
  ["the oldest backup", { continuousMs: undefined }, (store) => store.chains[0].name],
])(
  "a changed byte in %s fails the restore test, which names the file and begins a new chain",
  async (_, settings, fileOf) => {
    const { site, store } = await begun({ everyMs: 2_000, ...settings });
    for (const count of [2, 3]) {
      await site.put("who", `${count}`);
      await site.until(() => site.count("made the backup") === count, "a backup");
    }
    await site.put("who", "production");
    const name = fileOf(store);
    // The last bytes of a backup's second page are its first key.
    flipByte(
      store.pathOf(name),
      name.endsWith("log") ? 0.5 : (3 * 16_384 - 3) / statSync(store.pathOf(name)).size,
    );
    Object.assign(site.settings, { everyMs: 3_600_000, testEveryMs: 86_400_000 });
    await site.until(() => site.status.testFailure, "the failure");
    expect(site.status.testFailure).toContain(name);
    await site.until(() => site.count("made the backup") === 4, "a new chain");
    expect(await who(store.restore())).toBe("production");
  },
);

test("a chain whose files are whole, but give other keys than the next full backup, fails the restore test", async () => {
  const { site, store } = await begun({ everyMs: 2_000 });
  await site.until(() => site.count("made the backup") === 2, "a backup");
  const [{ full, name, path }] = store.chains;
  const [before, last] = path.slice(-2).map((file) => decodeIncrement(readFileSync(store.pathOf(file.name))));
  const changes = Buffer.from(Bun.zstdDecompressSync(last.blocks[0]));
  changes.write("P", changes.indexOf("production"));
  const { writer } = backupMemberSideOf(
    store.directory,
    async () => store.storage,
    () => 0,
  );
  await writer.addBlock(1, changes);
  const tip = await writer.append([1], { ...before, full, bytes: last.bytesBefore }, last, last);
  // One more increment makes the forged branch the one that reaches furthest.
  const more = new ByteWriter();
  encodeStateChange(more, { kind: "forget leases" });
  await writer.addBlock(2, more.view());
  await writer.append([2], tip, last, last);
  Object.assign(site.settings, { everyMs: 3_600_000, testEveryMs: 86_400_000 });
  await site.until(() => site.status.testFailure, "the failure");
  expect(site.status.testFailure).toContain(`${name} gives other keys at revision 2`);
});
