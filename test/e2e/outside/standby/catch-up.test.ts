import { afterAll, expect, test } from "bun:test";
import { SourceError } from "../../../../src/standby/source.ts";
import { cleanUp } from "../../../support/processes/processes.ts";
import { until } from "../../../support/wait.ts";
import { olderReleases } from "../etcd-snapshots.ts";
import { Copy } from "./copy.ts";
import { RealEtcd } from "./real-etcd.ts";
import { quick } from "./standbys.ts";

// Goal: a standby gets each revision of its backlog, and never by a watch that would make etcd read much of it at once.

afterAll(cleanUp);

const megabyte = Buffer.alloc(1_000_000, "v");

/** Makes `count` revisions, with puts and deletions of a few keys. */
async function write(client, count, value = "v") {
  const change = (at) =>
    client.call("Txn", {
      success: [
        { requestPut: { key: `k${at % 7}`, value } },
        { requestDeleteRange: { key: `k${(at + 3) % 7}` } },
      ],
    });
  const atOnce = value === megabyte ? 1 : 10;
  for (let at = 0; at < count; at += atOnce)
    await Promise.all(Array.from({ length: atOnce }, (_, more) => change(at + more)));
}

/** A copy that has followed etcd, and has been stopped. Its lists of calls are empty. */
async function stoppedCopy(etcd) {
  await etcd.client().call("Put", { key: "kept" });
  const copy = new Copy(etcd);
  await copy.seed();
  copy.stop();
  [copy.calls, copy.watchStarts] = [[], []];
  return copy;
}

/** Waits until the size of the database includes all writes. */
function awaitSize(client, bytes) {
  return until("etcd has stored it", async () => (await client.call("Status")).dbSizeInUse > bytes);
}

test.each([undefined, "debian", ...olderReleases])(
  "a large backlog comes from one snapshot, and the writes beside it from one watch, with etcd %p",
  async (version) => {
    await using etcd = await RealEtcd.start({ version, flags: quick });
    const client = etcd.client();
    using copy = await stoppedCopy(etcd);
    await write(client, 30, megabyte);
    await write(client, 2_000);
    const { mark } = await copy.source.describe();
    const { promise, resolve } = Promise.withResolvers();
    copy.snapshotsEnd = promise;
    copy.follow();
    await until("a snapshot is fetched", () => copy.count("Snapshot") > 0);
    await write(client, 20, megabyte);
    resolve();
    await copy.isEqual();
    expect([copy.count("Snapshot"), copy.watchStarts]).toEqual([1, [mark + 1]]);
  },
);

test("a small backlog of a large database needs no snapshot, and a few large values do", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  const client = etcd.client();
  await write(client, 40, megabyte);
  using copy = await stoppedCopy(etcd);
  const from = copy.start.revision;
  await write(client, 120);
  copy.follow();
  await copy.isEqual();
  expect([copy.count("Snapshot"), copy.watchStarts]).toEqual([0, [from + 70, from + 20, from]]);

  copy.stop();
  copy.watchStarts = [];
  await write(client, 90, megabyte);
  await write(client, 50);
  copy.follow();
  await copy.isEqual();
  expect([copy.count("Snapshot"), copy.watchStarts]).toEqual([1, [from + 210, from + 160, from + 261]]);
});

test("a response that is too large for the memory is not read", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  using copy = await stoppedCopy(etcd);
  for (let count = 0; count < 48; count++)
    await etcd.client().call("Put", { key: "k", value: Buffer.alloc(1_500_000, count) });
  copy.follow();
  await copy.isEqual();
  expect(copy.count("Snapshot")).toBe(1);
});

test.each([
  ["waits in a file", undefined, 1],
  ["is read again if the disk is full", 0, 2],
])("what a slow standby has not taken yet %s", async (_, freeBytes, watches) => {
  await using etcd = await RealEtcd.start({ flags: quick });
  using copy = await stoppedCopy(etcd);
  copy.follow();
  await copy.caughtUp();
  const { promise, resolve } = Promise.withResolvers();
  [copy.reading, copy.freeBytes] = [promise, freeBytes];
  await write(etcd.client(), 30, megabyte);
  await until(
    "the watch has brought all, or is closed",
    () => copy.watch.receivedBytes > 30e6 || copy.watch.isClosed,
  );
  resolve();
  await copy.isEqual();
  expect(copy.watchStarts.length).toBe(watches);
});

test("a standby without space for the snapshot halts before it asks for one", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  using copy = await stoppedCopy(etcd);
  await write(etcd.client(), 60, megabyte);
  await awaitSize(etcd.client(), 50e6);
  copy.freeBytes = 40e6;
  copy.follow();
  await expect(copy.caughtUp()).rejects.toMatchObject({
    trouble: { kind: "halted", text: expect.stringContaining("lacks the free space") },
  });
  expect(copy.count("Snapshot")).toBe(0);
  copy.freeBytes = undefined;
  copy.follow();
  await copy.isEqual();
});

test("a standby that refuses its backlog does not fetch it at each try", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  using copy = await stoppedCopy(etcd);
  await write(etcd.client(), 30, megabyte);
  await write(etcd.client(), 2_000);
  copy.admit = ({ changes }) => {
    if (changes.length > 0) throw new SourceError("halted", "A value is too large");
  };
  for (let round = 0; round < 2; round++) {
    copy.follow();
    await until("the copy halts", () => copy.failure);
  }
  const { fetched } = copy.source.streams;
  // The test ends the pause itself, because its length depends on the machine.
  fetched.untilMs = Number.POSITIVE_INFINITY;
  copy.calls = [];
  copy.follow();
  await until("the feed has run for a while", () => copy.count("Range") > 12);
  expect([copy.count("Snapshot"), copy.count("Watch")]).toEqual([0, 0]);
  [fetched.untilMs, copy.admit] = [0, () => {}];
  copy.stop();
  copy.follow();
  await copy.isEqual();
});

test("a compaction at the next revision is bridged, if what is left proves the history", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  const client = etcd.client();
  await client.call("Put", { key: "old" });
  using copy = await stoppedCopy(etcd);
  const compact = ({ header }) => client.call("Compact", { revision: header.revision, physical: true });
  const success = [{ requestDeleteRange: { key: "old" } }, { requestPut: { key: "new" } }];
  await compact(await client.call("Txn", { success }));
  await write(client, 10);
  copy.follow();
  await copy.isEqual();

  copy.stop();
  await client.call("Put", { key: "lost" });
  const { header } = await client.call("DeleteRange", { key: "lost" });
  await compact({ header });
  copy.follow();
  await expect(copy.caughtUp()).rejects.toThrow(`compacted its history up to revision ${header.revision}`);
});
