import type { KVClient } from "../../../src/client/kv-client.ts";
import { userKey } from "../../../src/kv/keys.ts";
import type { Result } from "../../../src/kv/result.ts";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { type Bytes, compareBytes, emptyBytes, equalBytes } from "../../../src/lib/bytes.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { method } from "../../../src/rpc/method.ts";
import { encodeCommand } from "../../../src/wire/command.ts";
import type { KeyRange } from "../../../src/wire/key-range.ts";
import { encodeKeyRecord, type KeyRecord } from "../../../src/wire/key-record.ts";
import {
  decodeRangeRead,
  deletedRow,
  isList,
  pageEnd,
  type RangeRead,
  rangeReadBytes,
  recordRow,
} from "../../../src/wire/range-read.ts";
import { MapStore } from "../../support/state/map-store.ts";
import { FakeCluster, type Request } from "./fake-cluster.ts";

interface Found {
  readonly key: Bytes;
  /** Undefined when the key was deleted at `revision`. */
  readonly record: KeyRecord | undefined;
  readonly revision: number;
}

/** Fake servers that answer requests from one real state machine, as a healthy cluster does. */
export class ServedState {
  readonly store = new MapStore();
  /** The maximum number of rows in a page. */
  pageRows = 3;
  readonly #machine = new StateMachine(this.store, 0);
  /** The keys and records after each revision, in the order of the keys. */
  readonly #states: Found[][] = [[], []];
  #index = 0;

  constructor(cluster: FakeCluster) {
    for (const server of cluster.servers) server.handle = (request) => this.answer(request);
  }

  answer(request: Request): void {
    if (request.command !== undefined) return request.result(this.apply(request));
    if (request.method === method.range) return this.#page(request);
    if (request.method !== method.get) throw new Error(`a ${request.text} has no answer here`);
    const record = this.store.getRecord(userKey(Buffer.from(request.key)));
    if (record === undefined) request.noKey();
    else request.answer((body) => encodeKeyRecord(body, record));
  }

  /** Applies the command of a request, and sends no answer. */
  apply(request: Request): Result {
    const writer = new ByteWriter();
    encodeCommand(writer, { ...request.command!, timeMs: request.server.timeMs() });
    let result = this.#machine.applyCommand(++this.#index, writer.take());
    while (result === undefined) result = this.#machine.continueCommand();
    if (this.#states.length <= this.#machine.revision) this.#states.push(this.#present());
    return result;
  }

  #present(): Found[] {
    const found: Found[] = [];
    const keys = this.store.newIterator();
    for (keys.seek(userKey(emptyBytes)); keys.valid() && keys.key()[0] === 0x6b; keys.next()) {
      const record = this.store.getRecord(keys.key())!;
      found.push({ key: keys.key().slice(1), record, revision: record.modified });
    }
    return found;
  }

  #page(request: Request): void {
    const read = decodeRangeRead(request.arguments!);
    if (read.revision >= this.#states.length) return request.refuse("ErrFutureRevision");
    const revision = read.revision === 0 ? this.#states.length - 1 : read.revision;
    const all = read.reads === "versions" ? this.#versions(read, revision) : this.#found(read, revision);
    const wanted = read.limit === 0 ? all.length : Math.min(read.limit, all.length);
    const rows = all.slice(0, Math.min(this.pageRows, wanted));
    const limit = read.limit === 0 ? 0 : read.limit - rows.length;
    const next = rows.length < wanted ? { ...restOf({ ...read, revision }, rows.at(-1)!), limit } : undefined;
    request.answer((body) => {
      body.varint(revision);
      for (const row of read.reads === "count" ? [] : rows) {
        body.u8(row.record === undefined ? deletedRow : recordRow);
        body.bytes(row.key);
        if (row.record === undefined) body.varint(row.revision);
        else if (read.reads !== "keys") encodeKeyRecord(body, row.record);
      }
      body.u8(pageEnd);
      body.varint(rows.length);
      body.u8(next === undefined ? 0 : 1);
      if (next !== undefined) body.bytes(rangeReadBytes(next));
    });
  }

  #found({ keys, isReverse }: RangeRead, revision: number): Found[] {
    const found = this.#states[revision]!.filter(({ key }) =>
      isList(keys) ? keys.some((each) => equalBytes(each, key)) : isIn(keys, key),
    );
    return isReverse ? found.reverse() : found;
  }

  #versions({ keys }: RangeRead, newest: number): Found[] {
    const key = (keys as readonly Bytes[])[0]!;
    const versions: Found[] = [];
    for (let revision = 2; revision <= newest; revision++) {
      const of = (at: number) => this.#states[at]!.find((found) => equalBytes(found.key, key));
      const [before, after] = [of(revision - 1), of(revision)];
      if (after?.revision === revision) versions.unshift(after);
      else if (before !== undefined && after === undefined)
        versions.unshift({ key, record: undefined, revision });
    }
    return versions;
  }
}

function isIn({ start, end }: KeyRange, key: Bytes): boolean {
  return compareBytes(key, start) >= 0 && (end === undefined || compareBytes(key, end) < 0);
}

/** Returns the read of everything after the row `last`. */
function restOf(read: RangeRead, last: Found): RangeRead {
  const { keys, isReverse, reads } = read;
  if (reads === "versions") return { ...read, revision: last.revision - 1 };
  if (isList(keys)) return { ...read, keys: keys.filter((key) => compareBytes(key, last.key) > 0) };
  const after = Buffer.concat([last.key, new Uint8Array(1)]);
  return { ...read, keys: isReverse ? { ...keys, end: last.key } : { ...keys, start: after } };
}

/** Runs a test with a client of one server. */
export async function inCluster(
  run: (client: KVClient, cluster: FakeCluster, state: ServedState) => Promise<void>,
  servers = 1,
): Promise<void> {
  const cluster = new FakeCluster(servers);
  const state = new ServedState(cluster);
  let isDone = false;
  const done = run(cluster.client, cluster, state).finally(() => {
    isDone = true;
  });
  done.catch(() => {});
  await cluster.runUntil(() => isDone);
  await done;
  await cluster.close();
}
