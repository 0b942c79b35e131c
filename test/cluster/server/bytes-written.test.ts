/** What a member writes to its disk, and how much garbage it keeps, as its metrics tell it. */
import { expect, test } from "bun:test";
import { defaultHistory } from "../../../src/config/defaults.ts";
import { metric, sumOf } from "../../support/simulated/scrape.ts";
import { type Machine, World } from "../../support/simulated/world.ts";

const [keys, valueBytes] = [80, 100_000];
const liveBytes = keys * valueBytes;
const history = { ...defaultHistory, revisions: 1, leastMs: 100 };
const mergedBytesOf = (machine: Machine): number =>
  metric(machine, 'store_written_bytes_total{work="merge"}');

/** Returns one member with 8 MB, which rests only after a pause of more than 7 s. */
async function filledMember(quotaBytes = 0, diskBytes: number | undefined = undefined) {
  const world = new World(1, 1, { quotaBytes, segmentBytes: 512 * 1024, logTailEntries: 0 });
  const machine = world.machines[0]!;
  machine.diskBytes = diskBytes;
  machine.start({ history });
  const client = world.client();
  let count = 0;
  const write = async (puts: number, pauseMs: number): Promise<void> => {
    for (let put = 0; put < puts; put++)
      await world.wait(client.put(`k${count++ % keys}`, new Uint8Array(valueBytes).fill(count)));
    await world.run(pauseMs);
  };
  await write(keys, 1500);
  await world.wait(new Promise((done) => machine.server!.services.requireMember().quota.reclaim(done)));
  return { world, machine, write };
}

test("pauses and a trickle of writes start no rewrite of the store, and rest frees its space", async () => {
  const { world, machine, write } = await filledMember();
  const mergedBytes = mergedBytesOf(machine);
  for (let burst = 0; burst < 4; burst++) await write(10, 5000);
  for (let second = 0; second < 15; second++) await write(1, 1000);
  expect(metric(machine, "store_bytes")).toBeGreaterThan(1.5 * liveBytes);
  expect(mergedBytesOf(machine) - mergedBytes).toBeLessThan(0.8 * liveBytes);
  await world.run(30_000);
  expect(metric(machine, "store_bytes")).toBeLessThan(1.1 * liveBytes);
});

test.each([
  ["its quota", 2.5 * liveBytes, undefined],
  ["its disk", 0, 2.9 * liveBytes],
])("a store that could not double within %s keeps less garbage", async (_, quotaBytes, diskBytes) => {
  const { machine, write } = await filledMember(quotaBytes, diskBytes);
  for (let burst = 0; burst < 7; burst++) {
    await write(10, 1500);
    expect(metric(machine, "store_bytes")).toBeLessThan(1.6 * liveBytes);
  }
});

test("an idle cluster writes almost nothing", async () => {
  const world = new World(3, 1);
  for (const machine of world.machines) machine.start();
  await world.wait(world.client().put("k", "v"));
  await world.run(1000);
  const writtenBytes = (): number[] =>
    world.machines.map(
      (each) => sumOf(each, "log_written_bytes_total") + sumOf(each, "store_written_bytes_total"),
    );
  const before = writtenBytes();
  await world.run(70_000);
  for (const [at, bytes] of writtenBytes().entries()) expect(bytes - before[at]!).toBeLessThan(500);
});

test("the metrics tell the bytes of entries, zeros, flushes and installed snapshots", async () => {
  const world = new World(3, 1, { segmentBytes: 256 * 1024, memtableBytes: 32 * 1024, logTailEntries: 0 });
  for (const machine of world.machines) machine.start();
  const client = world.client();
  await world.wait(client.put("first", "v"));
  const leader = world.leader!;
  const follower = world.machines.find((machine) => machine !== leader)!;
  follower.crash();
  for (let key = 0; key < 100; key++) await world.wait(client.put(`k${key}`, new Uint8Array(6000)));
  await world.run(2000);
  follower.start();
  await world.until(() => metric(follower, "snapshots_installed_total") > 0, "the follower has a snapshot");
  const samples: [Machine, string][] = [
    [leader, 'log_written_bytes_total{work="entries"}'],
    [leader, 'log_written_bytes_total{work="zeros"}'],
    [leader, 'store_written_bytes_total{work="flush"}'],
    [follower, 'store_written_bytes_total{work="snapshot"}'],
  ];
  for (const [machine, name] of samples) expect(metric(machine, name), name).toBeWithin(450_000, 900_000);
  expect(metric(leader, 'store_written_bytes_total{work="snapshot"}')).toBe(0);
});
