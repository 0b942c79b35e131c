import { expect, test } from "bun:test";
import { type Bytes, fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import { method } from "../../../src/rpc/method.ts";
import { isStale, mayForward } from "../../../src/rpc/request.ts";
import { encodeCommand } from "../../../src/wire/command.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import { decodePage, decodeRangeRead, type Page, type RangeRead } from "../../../src/wire/range-read.ts";
import { type Machine, World } from "../../support/simulated/world.ts";
import { RawClient, type RawReply } from "./raw-client.ts";

// Goal: any member answers each page of a range, always with the state of one revision, and refuses what it cannot read.
// Method: whole servers in memory, and clients that ask for single pages.

async function started(count: number): Promise<{ world: World; client: RawClient; follower: Machine }> {
  const world = new World(count);
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  await world.run(200);
  const follower = world.machines.find((machine) => machine !== world.leader) ?? world.machines[0]!;
  return { world, client: new RawClient(world, world.leader!), follower };
}

async function answered(world: World, ...replies: RawReply[]): Promise<string[]> {
  await world.until(() => replies.every((reply) => reply.status !== undefined), "all are answered");
  return replies.map((reply) => reply.status!);
}

function pageOf(reply: RawReply, reads: RangeRead["reads"] = "records"): Page {
  expect([reply.status, reply.text]).toEqual(["OK", ""]);
  const reader = new ByteReader(reply.payload);
  const page = decodePage(reader, reads);
  reader.end();
  return page;
}

function compactTo(revision: number): Bytes {
  const writer = new ByteWriter();
  encodeCommand(writer, { type: "compact", timeMs: 0, session: undefined, ...nobody, revision });
  return writer.take();
}

const keysOf = ({ rows }: Page) => rows.map(({ key }) => fromUtf8(key)).join(" ");

test("the pages of a range come from any member, and all from one revision", async () => {
  const { world, client, follower } = await started(3);
  for (const key of ["a", "b", "c", "d", "e"]) await answered(world, client.put(key, key.repeat(100)));
  const clients = [client, new RawClient(world, follower)];
  const first = client.range({ bytesMax: 250 });
  await answered(world, first);
  let page = pageOf(first);
  const found = [keysOf(page)];
  for (let turn = 1; page.next !== undefined; turn++) {
    const reply = clients[turn % 2]!.range(decodeRangeRead(new ByteReader(page.next)));
    await answered(world, reply);
    expect(pageOf(reply).revision).toBe(page.revision);
    page = pageOf(reply);
    found.push(keysOf(page));
  }
  expect(found).toEqual(["a b", "c d", "e"]);
  expect(page.revision).toBe(6);
  await world.stop();
});

test("a client that reaches only a follower sees every write that was answered before", async () => {
  const { world, client, follower } = await started(3);
  const reader = new RawClient(world, follower);
  for (let count = 1; count <= 20; count++) {
    await answered(world, client.put(`k${count}`, "v"));
    const reply = reader.range({ reads: "count" }, mayForward);
    await answered(world, reply);
    expect(pageOf(reply, "count").count).toBe(count);
  }
  // This follower cannot apply entries while its disk hangs, so the leader answers.
  follower.isDiskHung = true;
  await answered(world, client.put("last", "v"));
  const [keys, future] = [
    reader.range({ reads: "keys" }, mayForward),
    reader.range({ revision: 99 }, mayForward),
  ];
  expect(await answered(world, keys, future)).toEqual(["OK", "ErrFutureRevision"]);
  expect(pageOf(keys, "keys").rows.length).toBe(21);
  follower.isDiskHung = false;
  await world.stop();
});

test("a page at a revision that a node has reached needs no leader and no quorum", async () => {
  const { world, client, follower } = await started(3);
  await answered(world, client.put("a", "1"));
  await world.run(100);
  const reader = new RawClient(world, follower);
  for (const machine of world.machines) if (machine !== follower) machine.crash("kept");
  const [reached, present] = [reader.range({ revision: 2 }), reader.range({})];
  expect(await answered(world, reached, present)).toEqual(["OK", "ErrWrongLeader"]);
  expect(keysOf(pageOf(reached))).toBe("a");
  await world.stop();
});

test("a stale page tells how old the state is, and other pages do not", async () => {
  const { world, client, follower } = await started(3);
  await answered(world, client.put("a", "1"));
  await world.run(100);
  const [stale, present] = [new RawClient(world, follower).range({}, isStale), client.range({})];
  await answered(world, stale, present);
  expect(keysOf(pageOf(stale))).toBe("a");
  expect(stale.ageMs).toBeNumber();
  expect(present.ageMs).toBeUndefined();
  await world.stop();
});

test("a future revision and a compacted one are refused, and the refusal names the revisions that can be read", async () => {
  const { world, client } = await started(1);
  for (const key of ["a", "b", "c"]) await answered(world, client.put(key, "1"));
  await answered(world, client.propose(compactTo(4)));
  const [future, old, present] = [1_000, 3, 4].map((revision) => client.range({ revision }));
  expect(await answered(world, future!, old!, present!)).toEqual(["ErrFutureRevision", "ErrCompacted", "OK"]);
  expect(future!.text).toBe("Revision 1000 does not exist yet; the present one is 4");
  expect(old!.oldestRevision).toBe(4);
  expect(old!.text).toContain("the oldest one that can be read is 4");
  await world.stop();
});

test("a client compacts the history, and then only newer revisions can be read", async () => {
  const { world, client } = await started(1);
  for (const key of ["a", "b", "c"]) await answered(world, client.put(key, "1"));
  const compact = client.propose(compactTo(3));
  expect(await answered(world, compact)).toEqual(["OK"]);
  expect(new ByteReader(compact.payload).varint()).toBe(3);
  const [before, at] = [client.range({ revision: 2 }), client.range({ revision: 3 })];
  expect(await answered(world, before, at)).toEqual(["ErrCompacted", "OK"]);
  expect(keysOf(pageOf(at))).toBe("a b");
  await world.stop();
});

test("empty and inverted ranges have no keys, and a limit of 0 means all of them", async () => {
  const { world, client } = await started(1);
  for (const key of ["a", "b", "c"]) await answered(world, client.put(key, "1"));
  const between = (start: string, end: string) => ({ keys: { start: toUtf8(start), end: toUtf8(end) } });
  for (const isReverse of [false, true]) {
    const replies = [between("b", "b"), between("c", "a"), between("x", "z"), { keys: [] }, { limit: 0 }].map(
      (read) => client.range({ ...read, isReverse }),
    );
    await answered(world, ...replies);
    expect(replies.map((reply) => pageOf(reply).count)).toEqual([0, 0, 0, 0, 3]);
    expect(replies.every((reply) => pageOf(reply).next === undefined)).toBe(true);
  }
  await world.stop();
});

test("a limit of 2 ** 53, too many keys and malformed bytes are refused with a reason, and harm nobody", async () => {
  const { world, client } = await started(1);
  await answered(world, client.put("a", "1"));
  const hostile = [
    { bytes: [0, 0, 0, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x10, 0, 0, 0], text: "varint" },
    { bytes: [0, 2, 0, 0, 0, 0xff, 0xff, 0x7f], text: "a read asks for 2097151 keys, at most 10000" },
    { bytes: [9, 0, 0, 0, 0, 0, 0], text: "unknown way" },
    { bytes: [0, 8, 0, 0, 0, 0, 0], text: "unknown flags" },
    { bytes: [3, 0, 0, 0, 0, 0, 0], text: "exactly one key" },
    { bytes: [0, 0, 0, 0, 0, 0, 0, 7], text: "" },
    { bytes: [], text: "" },
    { bytes: new Uint8Array(5_000_000), text: "a read has 5000000 bytes, at most 4194304 are allowed" },
  ];
  const replies = hostile.map(({ bytes }) =>
    client.call(method.range, 5000, (body) => body.raw(Uint8Array.from(bytes))),
  );
  expect(new Set(await answered(world, ...replies))).toEqual(new Set(["NoKeyValue"]));
  for (const [at, { text }] of hostile.entries()) expect(replies[at]!.text).toContain(text);
  const reply = client.range({ limit: Number.MAX_SAFE_INTEGER });
  await answered(world, reply);
  expect(keysOf(pageOf(reply))).toBe("a");
  await world.stop();
});
