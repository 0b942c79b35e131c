// Goal: a force that links the store's files gives the state of one that rewrites them, whichever step a crash hits.
import { expect, test } from "bun:test";
import { defaultHistory, defaultLimits } from "../../../src/config/defaults.ts";
import { eventPrefix, metaKey, signingKeysKey } from "../../../src/kv/keys.ts";
import { readMeta } from "../../../src/kv/meta.ts";
import { readManifest } from "../../../src/leveldb/manifest.ts";
import { toHex } from "../../../src/lib/bytes.ts";
import { StoppedNode } from "../../../src/offline/stopped-node.ts";
import { forceNewCluster } from "../../../src/server/start/force.ts";
import { shortTimings } from "../../support/short-timings.ts";
import { calmWorld } from "./calm-world.ts";
import { ForceWorld } from "./force-world.ts";
import { SimProcess } from "./sim-process.ts";

/** Calls `story` with a survivor that has history, leases and users in several runs, and more of them in its log. */
function withSurvivor(story) {
  const plan = calmWorld(1, []);
  const limits = { ...plan.limits, memtableBytes: 16 * 1024 };
  const world = new ForceWorld({ ...plan, limits }, () => {});
  world.run(async () => {
    const [survivor] = world.machines;
    for (const machine of world.machines) await machine.start();
    const client = world.clientOf(world.machines);
    for (let round = 0; round < 5; round++) {
      const lease = await client.leases.grant({ ttlMs: 3_600_000 });
      await client.put(`leased-${round}`, "1", { lease });
      await client.put(`brief-${round}`, "1", { ttlMs: 3_600_000 });
      await client.roles.add(`role-${round}`);
      for (let key = round; key < 8; key++) await client.put(`key-${key}`, `round ${round};`.repeat(250));
      await client.delete(`key-${round}`);
    }
    await world.sleep(200);
    void client.close();
    for (const machine of world.machines) machine.crash("kill");
    const files = survivor.disk.files();
    const reset = (changed = files) => {
      survivor.disk.wipe();
      survivor.disk.load(new Map([...changed].map(([path, bytes]) => [path, bytes.slice()])));
    };
    await story({ world, survivor, files, reset });
  }, 1e9);
}

const newestSegmentOf = (files) =>
  [...files.keys()]
    .filter((each) => each.endsWith(".log"))
    .sort()
    .at(-1);
const envOf = (machine) => machine.envOf(new SimProcess(machine.world.timeline, { name: "reader" }));

/** Forces without starting a server. Resolves with whether it got to its end. */
async function force(machine, keepRevision = false) {
  const { world } = machine;
  const process = new SimProcess(world.timeline, { name: "force" });
  machine.process = process;
  const config = {
    me: 0,
    servers: world.machines.map(({ address }) => address),
    dataDir: "data",
    timings: shortTimings,
    limits: defaultLimits,
    history: defaultHistory,
    ...(keepRevision && { etcd: { keepRevision } }),
  };
  let outcome;
  const options = { env: machine.envOf(process), log: (_, line) => world.tell(line) };
  process.soon(() =>
    forceNewCluster(config, options).then(
      () => (outcome = true),
      (error) => (outcome = error),
    ),
  );
  await world.until(() => outcome !== undefined || !process.isAlive);
  if (!process.isAlive) return false;
  machine.crash("kill");
  if (outcome !== true) throw outcome;
  return true;
}

/** Leaves out the rows of events, the new members, and what only counts the size of the history. */
function stateOf(machine, directory = "data") {
  using node = StoppedNode.open({ env: envOf(machine), directory, withUncommitted: true, report: () => {} });
  Array.from(node.replay());
  return [...node.rows()].flatMap(({ key, value, ...life }) => {
    if (key[0] === eventPrefix || key[0] === "c".charCodeAt(0)) return [];
    if (key[0] === metaKey[0]) return { ...readMeta({ get: () => value }), hash: 0, historyBytes: 0 };
    return { key: toHex(key), value: toHex(value), ...(key[0] === "k".charCodeAt(0) && life) };
  });
}

const oldDirectoryOf = ({ disk }) =>
  `data/${disk.listFolders("data").find((name) => name.startsWith("before-force-") && disk.exists(`data/${name}/identity`))}`;
const runsOf = (files) => [...files.keys()].filter((path) => /^data\/store\/\d+\.run$/.test(path));

test.each([false, true])(
  "links give the state of a rewrite, and keep the files (keepRevision: %p)",
  (keeps) => {
    withSurvivor(async ({ survivor, files, reset }) => {
      const old = stateOf(survivor);
      expect(readManifest(envOf(survivor).disk, "data/store").runs.length).toBeGreaterThan(1);
      for (const prefix of ["61", "62", "6c", "73", "74", "75"])
        expect(
          old.some(({ key }) => key?.startsWith(prefix)),
          prefix,
        ).toBe(true);
      const states = [];
      for (const hasLinks of [false, true]) {
        reset();
        survivor.disk.hasLinks = hasLinks;
        await force(survivor, keeps);
        states.push(stateOf(survivor));
        const isShared = (path) =>
          survivor.disk.find(path) === survivor.disk.find(path.replace("data", oldDirectoryOf(survivor)));
        expect(runsOf(files).some(isShared)).toBe(hasLinks);
        expect(stateOf(survivor, oldDirectoryOf(survivor))).toEqual(old);
      }
      expect(states[1]).toEqual(states[0]);
      expect(states[1].map(({ key }) => key)).not.toContain(toHex(signingKeysKey));
    });
  },
);

test.each(["kill", "lost", "kept", "torn"])(
  "a crash (%s) at any step leaves the old node or the new one",
  (fate) => {
    withSurvivor(async ({ survivor, reset }) => {
      const old = stateOf(survivor);
      await force(survivor);
      const wanted = stateOf(survivor);
      let step = 0;
      for (let isDone = false; !isDone; step++) {
        reset();
        survivor.disk.stopAt("", step, () => survivor.crash(fate));
        isDone = await force(survivor);
        survivor.disk.stopAt("never", 0, () => {});
        // After a kill, a power cut takes what that process had not synced.
        if (!isDone) await force(survivor);
        survivor.disk.powerCut("lost");
        expect(stateOf(survivor), `step ${step}`).toEqual(wanted);
        expect(stateOf(survivor, oldDirectoryOf(survivor)), `step ${step}`).toEqual(old);
      }
      expect(step).toBeGreaterThan(80);
    });
  },
);

test("a copy that was never synced survives a power cut after its force", () => {
  withSurvivor(async ({ survivor, files, reset }) => {
    await force(survivor);
    const wanted = stateOf(survivor);
    const runs = runsOf(files);
    reset(new Map([...files].filter(([path]) => !runs.includes(path))));
    for (const path of runs) envOf(survivor).disk.open(path, "create").write(0, files.get(path));
    await force(survivor);
    survivor.disk.powerCut("lost");
    expect(stateOf(survivor)).toEqual(wanted);
  });
});

test("corruption anywhere in a table is refused or left behind, and never linked", () => {
  withSurvivor(async ({ survivor, files, reset }) => {
    await force(survivor);
    const wanted = stateOf(survivor);
    const outcomes = new Set();
    for (const path of runsOf(files))
      for (let offset = 50; offset < files.get(path).length; offset += 1500) {
        reset();
        survivor.disk.flip(path, offset, 1);
        const damaged = survivor.disk.find(path);
        const outcome = await force(survivor).catch(({ code }) => code);
        outcomes.add(outcome);
        if (outcome !== true) continue;
        expect(survivor.disk.find(path)).not.toBe(damaged);
        expect(stateOf(survivor)).toEqual(wanted);
      }
    expect(outcomes).toEqual(new Set([true, "CORRUPTION"]));
  });
});

test("after a force, no time of the old cluster leads to a revision, and new events have their own revisions", () => {
  withSurvivor(async ({ world, survivor }) => {
    await world.sleep(5000);
    await survivor.start({ forces: true });
    const client = world.clientOf([survivor]);
    const revision = await client.put("new", "1");
    expect(await client.revisionBefore(4000).catch(({ code }) => code)).toBe("ErrCompacted");
    const changes = await Array.fromAsync(client.changes({ prefix: "" }));
    expect(changes.map((each) => each.revision)).toEqual([revision]);
  });
});

test("a disk that is full for a moment ends the force, and leaves the old node", () => {
  withSurvivor(async ({ survivor }) => {
    const [old, { disk, weather }] = [stateOf(survivor), survivor];
    disk.stopAt("create data/force-new/store/0", 0, () => {
      weather.isFull = true;
      disk.stopAt("remove data/force-new", 0, () => (weather.isFull = false));
    });
    expect(await force(survivor).catch(({ code }) => code)).toBe("NO_SPACE");
    expect(stateOf(survivor)).toEqual(old);
    expect(disk.list("data/force-new/store")).toEqual([]);
  });
});

test("a power cut does not take the last entry that a check of the directory has shown", () => {
  withSurvivor(async ({ survivor, files, reset }) => {
    const path = newestSegmentOf(files);
    const bytes = files.get(path);
    const offset = bytes.findLastIndex((byte) => byte !== 0) - 8;
    const whole = survivor.lastEntry;
    const endAfterPowerCut = (isChecked) => {
      reset(new Map(files).set(path, bytes.slice().fill(0, offset)));
      const file = envOf(survivor).disk.open(path, "write");
      file.write(offset, bytes.subarray(offset));
      file.close();
      if (isChecked) expect(survivor.lastEntry).toEqual(whole);
      survivor.crash("lost");
      return survivor.lastEntry.index;
    };
    expect(endAfterPowerCut(false)).toBeLessThan(whole.index);
    expect(endAfterPowerCut(true)).toBe(whole.index);
  });
});

test("a power cut does not take a new segment that a check of the directory has shown", () => {
  withSurvivor(async ({ survivor, files, reset }) => {
    const path = newestSegmentOf(files);
    const outlastsPowerCut = (isChecked) => {
      reset(new Map([...files].filter(([each]) => each !== path)));
      const file = envOf(survivor).disk.open(path, "create");
      file.write(0, files.get(path));
      file.sync();
      file.close();
      if (isChecked) expect(survivor.lastEntry.index).toBeGreaterThan(0);
      survivor.crash("lost");
      return survivor.disk.files().has(path);
    };
    expect(outlastsPowerCut(false)).toBe(false);
    expect(outlastsPowerCut(true)).toBe(true);
  });
});
