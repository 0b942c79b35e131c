import { afterEach, expect, test } from "bun:test";
import { runPath } from "../../../src/leveldb/directory-names.ts";
import { filesOf, readManifest } from "../../../src/leveldb/manifest.ts";
import { dataBlocksOf } from "../../../src/leveldb/run/table-footer.ts";
import { UnreadableFile } from "../../../src/lib/corrupt-file.ts";
import { CrashDisk } from "../../support/simulated/crash-disk.ts";
import { isReady, metric } from "../../support/simulated/scrape.ts";
import { World } from "../../support/simulated/world.ts";

// Goal: whoever meets a corrupt or unreadable block, the repair of that member begins, and no other member is blamed.
// Method: whole servers in virtual time. All blocks of one kind go bad on the leader, and then one reader comes.

const settings = { rejoin: { perDay: 5 } };
const shortLog = { segmentBytes: 8192, logTailEntries: 0, logTailBytes: 0 };
const keys = Array.from({ length: 30 }, (_, at) => `key${at + 10}`);
/** So large that the files get heads. */
const valueFor = (key) => key.repeat(200);
let world;
let client;
let pausedAtMs;

afterEach(async () => {
  await world.wait(client.close());
  for (const machine of world.machines) machine.crash();
});

const said = ({ lines }, text) => lines.some((line) => line.includes(text));
const nameOf = ({ address }) => `${address.host}:${address.port}`;
const othersThan = (machine) => world.machines.filter((each) => each !== machine);
const allReady = () => world.until(() => world.machines.every(isReady), "all are ready", 20_000);
const setsAside = (machine) =>
  world.until(() => said(machine, "Setting the files"), "the files are set aside");

/** Returns the leader of a cluster whose keys and events are only in files. */
async function filled(own = settings, limits = shortLog) {
  world = new World(3, 1, { memtableBytes: 40_000, ...limits });
  client = world.client();
  for (const machine of world.machines) machine.start(own);
  await world.wait(client.allowFormation());
  await allReady();
  for (const key of keys) {
    await world.wait(client.put(key, valueFor(key)));
    // Long names give the events blocks of their own, and a row of events is closed after a second.
    await world.wait(client.put(`long${key.repeat(100)}`, ""));
    if (key !== "key20") continue;
    pausedAtMs = world.clock.monotonicMs();
    await world.run(1100);
  }
  await world.stop();
  for (const machine of world.machines) machine.start(own);
  await allReady();
  // A watch goes to the first server of the client.
  await world.wait(client.transferLeadership(world.machines[0].server.services.member.nodeId));
  await world.run(250);
  return world.leader;
}

function kindOf(file, number) {
  const rest = number - dataBlocksOf(file);
  if (number === file.blocks - 1) return "footer";
  if (rest < 2) return ["filter", "index"][rest] ?? "rows";
  if (number >= file.blocks - 1 - (file.splitBlocks ?? 0)) return "appendix of the history";
  return rest === 2 + file.headBlocks ? "index of heads" : "heads";
}

const faults = {
  "a flipped bit": (bytes) => bytes.map((byte, at) => (at === bytes.length >> 1 ? byte ^ 4 : byte)),
  EIO: () => {
    throw new UnreadableFile("Cannot read the file: EIO");
  },
};

function spoil(machine, kind, fault = faults["a flipped bit"]) {
  const files = filesOf(readManifest(machine.disk, "data/store"));
  machine.spoil = (path, number, block) => {
    const file = files.find((each) => runPath("data/store", each.number) === path);
    const isBad = file !== undefined && kindOf(file, number) === kind && !said(machine, "Setting the files");
    return isBad ? fault(block) : block;
  };
}

function wipe(machine) {
  machine.crash();
  machine.disk = new CrashDisk();
  machine.start(settings);
}

async function firstEvent(from) {
  for await (const event of client.watch({ from })) return event.revision;
}

const gives = async (promise, wanted) => expect(await world.wait(promise)).toEqual(wanted);
const lengthOf = async (items) => (await Array.fromAsync(items)).length;
const backUp = async () => lengthOf(await client.snapshot());
/** These are read when a file is opened. */
const opening = ["index", "index of heads", "footer"];

/** Each reader, with the kinds of blocks that it needs. */
const readers = [
  ["a get", ["rows"], () => gives(client.get("key20"), valueFor("key20"))],
  ["a list", ["rows"], () => gives(lengthOf(client.scan()), 60)],
  ["a count", ["heads"], () => gives(client.count(), 60)],
  ["a list of versions", ["rows"], () => gives(lengthOf(client.versions("key20")), 1)],
  ["a watch", ["rows"], () => gives(firstEvent(12), 12)],
  [
    "a watch from the oldest revision",
    ["rows"],
    async (leader) => {
      const { spoil } = leader;
      leader.spoil = undefined;
      await world.wait(client.compact(30));
      leader.spoil = spoil;
      await gives(firstEvent(30), 30);
    },
  ],
  ["a rollback", ["rows"], () => world.wait(client.revisionBefore(world.clock.monotonicMs() - pausedAtMs))],
  ["a command", ["rows"], () => gives(client.compareAndSet("key20", valueFor("key20"), "new"), true)],
  ["the time of a version", ["rows"], ({ server }) => expect(server.services.originOf(10)).toEqual({})],
  ["the count for the metrics", ["heads"], ({ server }) => server.monitor.scrape()],
  ["the scrub", ["rows", "filter", "heads", ...opening], ({ server }) => server.scrub()],
  [
    "a backup",
    ["rows"],
    async (leader) => {
      expect((await world.rejectionOf(backUp())).message).toContain(nameOf(leader));
      await world.wait(backUp());
    },
  ],
  [
    "a merge",
    ["rows", ...opening],
    async (leader) => {
      for (let at = 0; at < 100 && isReady(leader); at++) await world.wait(client.put("z", "v".repeat(7000)));
    },
  ],
  [
    "a start",
    ["rows", "filter", ...opening],
    async (leader) => {
      leader.crash();
      leader.start(settings);
    },
  ],
  [
    "a transfer to a newcomer",
    ["rows"],
    async (leader) => {
      const [newcomer] = othersThan(leader);
      wipe(newcomer);
      await world.until(() => isReady(newcomer), "the newcomer is ready");
      expect(
        newcomer.lines.filter((line) => /data\/store|(empty|move) its data directory/.test(line)),
      ).toEqual([]);
    },
  ],
];

for (const [name, fault] of Object.entries(faults)) {
  for (const [reader, kinds, read] of readers)
    for (const kind of kinds)
      test(`${reader} that meets ${name} in the ${kind} starts the repair`, async () => {
        const leader = await filled();
        spoil(leader, kind, fault);
        await read(leader);
        await setsAside(leader);
        expect(othersThan(leader).some((machine) => said(machine, "asks the cluster"))).toBe(false);
        await gives(client.get("key39"), valueFor("key39"));
      });

  for (const reader of ["a follower that is behind", "the scrub", "a start"])
    test(`${name} in the log starts the repair when it is read for ${reader}`, async () => {
      const leader = await filled(settings, {});
      const [behind] = othersThan(leader);
      await behind.stop();
      for (const key of keys) await world.wait(client.put(key, valueFor("later")));
      await world.run(700);
      if (reader === "a start") leader.crash();
      const { disk } = leader;
      const readFrom = disk.readFrom.bind(disk);
      // Only the log is read in such large pieces.
      disk.readFrom = (inode, offset, length) => {
        const bytes = readFrom(inode, offset, length);
        return length > 1000 && !said(leader, "Setting the files") ? fault(bytes) : bytes;
      };
      if (reader === "a start") leader.start(settings);
      if (reader === "the scrub") leader.server.scrub();
      behind.start(settings);
      await setsAside(leader);
      await allReady();
      await gives(client.get("key39"), valueFor("later"));
    });

  for (const [reader, read] of [
    ["a get", () => client.get("key20")],
    ["a rollback", () => client.revisionBefore(world.clock.monotonicMs() - pausedAtMs)],
    ["a backup", backUp],
  ])
    test(`without rejoin, ${reader} that meets ${name} names the member, which reports it and hands over`, async () => {
      const leader = await filled({});
      spoil(leader, "rows", fault);
      const { code, message } = await world.rejectionOf(read());
      expect([code, message]).toEqual(["ErrLevelDB", expect.stringContaining(`member ${nameOf(leader)}`)]);
      await world.run(200);
      await gives(client.get("key20"), valueFor("key20"));
      expect(leader.warnings.filter((line) => line.includes("Cannot read")).length).toBe(1);
      expect(leader.warnings.join()).toMatch(
        /gives up the leadership in favour of \S+, because it has a corrupt file/,
      );
      expect(world.machines.filter((machine) => metric(machine, "damaged") === 1)).toEqual([leader]);
    });
}

for (const limit of ["disk", "quota"])
  test(`a member that waits for its permit does not fill its ${limit} with log, and the repair still ends`, async () => {
    const bytesMax = 400_000;
    const leader = await filled();
    const [damaged, away] = othersThan(leader);
    await damaged.stop();
    if (limit === "disk") damaged.diskBytes = bytesMax;
    const quotaBytes = limit === "quota" ? bytesMax / 2 : 0;
    damaged.start({ ...settings, limits: { ...damaged.config.limits, quotaBytes } });
    await allReady();
    await away.stop();
    await world.run(700);
    spoil(damaged, "rows");
    damaged.server.scrub();
    let refusal;
    for (let at = 0; at < 150; at++) {
      refusal = await world.wait(client.put("z", "v".repeat(4000)).catch((error) => error));
      await world.run(30);
    }
    expect(damaged.disk.usedBytes).toBeWithin(bytesMax / 3, bytesMax);
    expect([refusal.code, refusal.message]).toEqual(["ErrQuota", expect.stringContaining(nameOf(damaged))]);
    // The changes of the members that follow need the acknowledgements of the corrupt one.
    wipe(away);
    await setsAside(damaged);
    await world.run(2100);
    await world.wait(client.put("z", "again"));
  });
