import { expect, test } from "bun:test";
import type { KVClient, KVError, ScanOptions } from "kvraft";
import { readRecords } from "../../../src/client/reads/scanned-record.ts";
import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import { method } from "../../../src/rpc/method.ts";
import { encodeKeyRecord } from "../../../src/wire/key-record.ts";
import { decodePage, pageEnd, recordRow } from "../../../src/wire/range-read.ts";
import type { FakeCluster, Request } from "./fake-cluster.ts";
import { inCluster } from "./served-state.ts";

// Fake servers answer in pages of three rows, so that a few keys need several pages.

async function fill(client: KVClient, ...keys: string[]): Promise<void> {
  await client.batch(keys.map((key) => ({ type: "put", key, value: key.toUpperCase() })));
}

async function keysOf(client: KVClient, options: ScanOptions): Promise<string> {
  let keys = "";
  for await (const { keyText } of client.scan(options)) keys += `${keyText} `;
  return keys.trim();
}

function pagesIn(cluster: FakeCluster): number {
  return cluster.servers.flatMap((server) => server.requests).filter((each) => each.method === method.range)
    .length;
}

test("a scan yields the keys of its range in order, forward and backward, up to its limit", () =>
  inCluster(async (client) => {
    await fill(client, "a", "b", "b1", "b2", "b3", "b4", "c", "ÿ");
    expect(await keysOf(client, {})).toBe("a b b1 b2 b3 b4 c ÿ");
    expect(await keysOf(client, { prefix: "b" })).toBe("b b1 b2 b3 b4");
    expect(await keysOf(client, { prefix: "b", start: "b2", end: "x" })).toBe("b2 b3 b4");
    expect(await keysOf(client, { start: "b3", end: "c" })).toBe("b3 b4");
    expect(await keysOf(client, { prefix: "b", reverse: true, limit: 4 })).toBe("b4 b3 b2 b1");
    expect(await keysOf(client, { start: "c", end: "a" })).toBe("");
    expect(await client.count({ prefix: "b" })).toBe(5);
    const records = await Array.fromAsync(client.scan({ end: "b" }));
    expect(records).toMatchObject([{ keyText: "a", valueText: "A", created: 2, modified: 2, count: 1 }]);
    const keys = await Array.fromAsync(client.scan({ end: "b", keysOnly: true }));
    expect(keys).toMatchObject([{ keyText: "a", valueText: "", created: 0, modified: 0, count: 0 }]);
  }));

test("all pages of a scan have one revision, and a second loop reads the same one", () =>
  inCluster(async (client) => {
    await fill(client, ..."abcdefgh");
    const scan = client.scan();
    expect(scan.revision).toBeUndefined();
    let keys = "";
    for await (const { keyText, value } of scan) {
      await client.put(keyText, "changed");
      await client.put(`${keyText}-new`, "1");
      keys += keyText + (value.length === 1 ? "" : "!");
    }
    expect([keys, scan.revision]).toEqual(["abcdefgh", 2]);
    expect((await Array.fromAsync(scan)).length).toBe(8);
    expect((await Array.fromAsync(client.scan())).length).toBe(16);
  }));

test("reads at a revision see the state of that time", () =>
  inCluster(async (client) => {
    const first = await client.put("a", "1");
    await client.put("b", "1");
    await client.delete("a");
    await client.put("b", "2");
    expect(await client.get("a", { revision: first })).toBe("1");
    expect(await client.getBytes("b", { revision: first })).toBeUndefined();
    expect(await client.getRecord("b", { revision: 3 })).toMatchObject({ created: 3, modified: 3, count: 1 });
    expect(await client.count({ revision: 3 })).toBe(2);
    const records = await client.getMany(["b", "a", "b", "c"], { revision: 3 });
    expect(records.map((record) => record?.valueText)).toEqual(["1", "1", "1", undefined]);
    expect(await client.getMany([])).toEqual([]);
    const error = (await client.get("a", { revision: 99 }).catch((reason: unknown) => reason)) as KVError;
    expect([error.outcome, error.code]).toEqual(["refused", "ErrFutureRevision"]);
  }));

test("getMany reads one revision, also when the keys need several requests", () =>
  inCluster(async (client, cluster, state) => {
    state.pageRows = 10_000;
    const keys = Array.from({ length: 6000 }, (_, at) => `k${at}`);
    await client.batch(keys.map((key) => ({ type: "put", key, value: "old" })));
    let write: Promise<number> | undefined;
    cluster.servers[0]!.handle = (request) => {
      state.answer(request);
      if (request.method === method.range) write ??= client.put("k5999", "new");
    };
    const records = await client.getMany(keys);
    expect(records.every((record) => record?.valueText === "old")).toBe(true);
    expect([pagesIn(cluster), await write]).toEqual([2, 3]);
  }));

test("versions are the changes of a key, the newest first", () =>
  inCluster(async (client) => {
    for (const value of ["1", "2", "3"]) await client.put("a", value);
    await client.delete("a");
    await client.put("a", "5");
    const text = async (options = {}) => {
      let all = "";
      for await (const { revision, isDeleted, valueText, created, count } of client.versions("a", options))
        all += `${revision}:${isDeleted ? "deleted" : valueText}/${created}/${count} `;
      return all.trim();
    };
    expect(await text()).toBe("6:5/6/1 5:deleted/0/0 4:3/2/3 3:2/2/2 2:1/2/1");
    expect(await text({ limit: 4, revision: 5 })).toBe("5:deleted/0/0 4:3/2/3 3:2/2/2 2:1/2/1");
    expect(await text({ limit: 1 })).toBe("6:5/6/1");
  }));

test("the client requests one page ahead, and none when the program has left the loop", () =>
  inCluster(async (client, cluster) => {
    await fill(client, ..."abcdefghijklmnopqrst");
    const rows = client.scan()[Symbol.asyncIterator]();
    expect(pagesIn(cluster)).toBe(0);
    await rows.next();
    await new Promise((resolve) => cluster.clock.after(50, () => resolve(undefined)));
    expect(pagesIn(cluster)).toBe(2);
    for (let row = 0; row < 3; row++) await rows.next();
    await new Promise((resolve) => cluster.clock.after(50, () => resolve(undefined)));
    expect(pagesIn(cluster)).toBe(3);
    await rows.return!();
    expect(await rows.next()).toEqual({ done: true, value: undefined });
    for await (const { keyText } of client.scan()) if (keyText === "b") break;
    await new Promise((resolve) => cluster.clock.after(50, () => resolve(undefined)));
    expect(pagesIn(cluster)).toBe(5);
  }));

test("several calls of next() before a page has arrived get all rows, each once", () =>
  inCluster(async (client) => {
    await fill(client, ..."abcdefgh");
    const rows = client.scan()[Symbol.asyncIterator]();
    const found = await Promise.all(Array.from({ length: 10 }, () => rows.next()));
    expect(found.map(({ value }) => value?.keyText ?? "-").join("")).toBe("abcdefgh--");
  }));

test("a scan goes on at another server, and asks again for a page that was lost", () =>
  inCluster(async (client, cluster, state) => {
    await fill(client, ..."abcdefgh");
    const [first, second] = cluster.servers;
    let pages = 0;
    first!.handle = (request: Request) => {
      if (request.method === method.range && ++pages > 1)
        request.refuse("ErrWrongLeader", { leader: second!.name });
      else state.answer(request);
    };
    second!.handle = (request: Request) => {
      if (++pages === 3) request.cut();
      else state.answer(request);
    };
    expect(await keysOf(client, {})).toBe("a b c d e f g h");
    expect(second!.requests.length).toBeGreaterThan(2);
  }, 2));

test("a page that failed before the program needed it is requested again", () =>
  inCluster(async (client, cluster, state) => {
    await fill(client, ..."abcdef");
    const rows = client.scan({ timeoutMs: 100 })[Symbol.asyncIterator]();
    await rows.next();
    cluster.servers[0]!.handle = () => {};
    await new Promise((resolve) => cluster.clock.after(400, () => resolve(undefined)));
    cluster.servers[0]!.handle = (request) => state.answer(request);
    for (const wanted of "bcdef") expect((await rows.next()).value!.keyText).toBe(wanted);
    expect((await rows.next()).done).toBe(true);
  }));

test("the time limit of a scan holds for each page, and a signal ends the scan", () =>
  inCluster(async (client, cluster, state) => {
    await fill(client, ..."abcdefgh");
    const slow = (request: Request) => void cluster.clock.after(70, () => state.answer(request));
    cluster.servers[0]!.handle = slow;
    expect((await Array.fromAsync(client.scan({ timeoutMs: 100 }))).length).toBe(8);
    const late = (await Array.fromAsync(client.scan({ timeoutMs: 30 })).catch(
      (error: unknown) => error,
    )) as KVError;
    expect([late.outcome, late.code]).toEqual(["not-done", "Deadline"]);

    const abort = new AbortController();
    let count = 0;
    const aborted = (async () => {
      for await (const _ of client.scan({ signal: abort.signal })) if (++count === 2) abort.abort();
    })();
    const error = (await aborted.catch((reason: unknown) => reason)) as KVError;
    expect([error.outcome, error.code, count]).toEqual(["not-done", "Aborted", 2]);
  }));

test("an aborted scan does not go on with a page that it has already fetched", () =>
  inCluster(async (client) => {
    await fill(client, ..."abcdefgh");
    const abort = new AbortController();
    const rows = client.scan({ signal: abort.signal })[Symbol.asyncIterator]();
    await rows.next();
    // This answer arrives after the second page.
    await client.count();
    abort.abort();
    expect(await rows.next().catch((error: KVError) => error.code)).toBe("Aborted");
  }));

test("a refusal tells the oldest revision that can still be read", () =>
  inCluster(async (client, cluster) => {
    cluster.servers[0]!.handle = (request) => request.refuse("ErrCompacted", { oldestRevision: 7 });
    const error = (await client.count({ revision: 2 }).catch((reason: unknown) => reason)) as KVError;
    expect([error.outcome, error.code, error.oldestRevision]).toEqual(["refused", "ErrCompacted", 7]);
  }));

test("options of a scan that are not valid are TypeErrors, and nothing is sent", () =>
  inCluster(async (client, cluster) => {
    expect(() => client.scan("user/" as never)).toThrow('Cannot use "user/" as a range');
    for (const limit of [0, -1, 0.5, 2 ** 53, "1" as never])
      expect(() => client.scan({ limit })).toThrow("wanted a whole number from 1 to 2^53 - 1");
    expect(() => client.scan({ revision: 0 })).toThrow("Cannot use 0 as revision");
    expect(() => client.scan({ prefix: 1 as never })).toThrow("Cannot use a number as a key");
    expect(() => client.scan({ timeoutMs: -1 })).toThrow("as timeoutMs");
    expect(() => client.versions(undefined as never)).toThrow("as a key");
    expect(await client.getMany("ab").catch(String)).toContain("found a single key, wanted a list");
    expect(await client.count({ revision: 1.5 }).catch(String)).toContain("TypeError");
    expect(cluster.servers[0]!.requests).toEqual([]);
  }));

test("a record that a program keeps does not keep its page in memory", () => {
  const writer = new ByteWriter();
  writer.varint(9);
  for (const length of [0, 100, 5000, 600_000]) {
    writer.u8(recordRow);
    writer.bytes(new Uint8Array([length % 251]));
    encodeKeyRecord(writer, { value: new Uint8Array(length).fill(7), created: 2, modified: 300, count: 4 });
  }
  writer.u8(pageEnd);
  writer.varint(4);
  writer.u8(0);
  const bytes = writer.copy();
  const page = readRecords(new ByteReader(bytes), "records");
  const sizes = page.rows.map(({ key, value }) => [key.buffer.byteLength, value.buffer.byteLength]);
  expect(sizes).toEqual([
    [1, 0],
    [1, 100],
    [1, 5000],
    [1, bytes.length],
  ]);
  const plain = decodePage(new ByteReader(bytes), "records");
  expect(
    page.rows.map(({ key, value, created, modified, count }) => ({
      key,
      record: { value, created, modified, count },
      deletedAt: undefined,
    })),
  ).toEqual(plain.rows as never);
  expect(page).toMatchObject({ revision: plain.revision, count: plain.count, next: plain.next });
});
