import type { Result } from "../../../src/kv/result.ts";
import { type Bytes, fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import {
  encodeCommand,
  expireCommand,
  featureLevelCommand,
  renewCommand,
} from "../../../src/wire/command.ts";
import { nobody, writeHead } from "../../../src/wire/command-head.ts";
import { leaseLevel } from "../../../src/wire/feature-level.ts";
import {
  decodeLeasePage,
  type ListedLease,
  leaseKeysRead,
  leasesRead,
} from "../../../src/wire/lease/lease-read.ts";
import type { LogCommand } from "../../../src/wire/log-command.ts";
import { decodePage, decodeRangeRead, type RangeRead } from "../../../src/wire/range-read.ts";
import type { PutOperation, Transaction, TxnOperation } from "../../../src/wire/transaction/transaction.ts";
import { Replica } from "./replica.ts";

export const head = { ...nobody, timeMs: 0, session: undefined };

export function bytesOf(command: LogCommand): Bytes {
  const writer = new ByteWriter();
  encodeCommand(writer, command);
  return writer.take();
}

export function leaseId(number: number): string {
  return number.toString(16).padStart(16, "0");
}

export function transactionOf(ifTrue: readonly TxnOperation[]): Transaction {
  return { continuesAfterFailure: false, comparisons: [], ifTrue, ifFalse: [] };
}

export function commandOf(operations: readonly TxnOperation[]): Bytes {
  return bytesOf({ type: "transaction", ...head, transaction: transactionOf(operations) });
}

export function put(key: string, fields: Partial<PutOperation> = {}): PutOperation {
  return { type: "put", key: toUtf8(key), value: toUtf8("v"), returnsPrevious: false, ...fields };
}

export function grant(lease: string, ttlMs: number): TxnOperation {
  return { type: "grant", lease, ttlMs };
}

/** Returns the answer to a renewal: the time to live of each lease, or 0. */
export function renewedIn(payload: Bytes): number[] {
  const times: number[] = [];
  for (const reader = new ByteReader(payload); reader.remaining > 0;) times.push(reader.varint());
  return times;
}

/** A replica at the level of leases. The test moves its time. */
export class TimedReplica extends Replica {
  readonly log: Bytes[] = [];
  /** The lease time of the next command. */
  nowMs = 1_000;

  constructor(level = leaseLevel) {
    super();
    this.propose(featureLevelCommand(level));
    this.setWall(1_800_000_000_000);
  }

  get wallMs(): number {
    return this.nowMs + this.machine.wallOffsetMs;
  }

  propose(command: Bytes): Result {
    writeHead(command, this.nowMs, nobody);
    this.log.push(command);
    return this.apply(command);
  }

  setWall(wallMs: number): void {
    this.propose(bytesOf({ type: "clock", ...head, wallMs }));
  }

  run(...operations: TxnOperation[]): Result {
    return this.propose(commandOf(operations));
  }

  renew(...ids: string[]): number[] {
    return renewedIn(this.propose(renewCommand(ids)).payload);
  }

  /** Applies one command `expire`, which asks for more than the present time. Returns its events as "kind key". */
  expire(count = 256): { readonly events: string[]; readonly hasMore: boolean } {
    const before = this.machine.revision;
    const { payload } = this.propose(expireCommand(0, this.wallMs + 1_000_000, count));
    return { events: this.eventsAfter(before), hasMore: payload[0] === 1 };
  }

  eventsAfter(revision: number): string[] {
    return [...this.machine.eventsFrom(revision + 1)].map(({ kind, key }) => `${kind} ${fromUtf8(key)}`);
  }

  /** The number of rows in the store whose key begins with this letter. */
  rows(prefix: string): number {
    const iterator = this.db.newIterator();
    let count = 0;
    for (
      iterator.seek(toUtf8(prefix));
      iterator.valid() && iterator.key()[0] === prefix.charCodeAt(0);
      iterator.next()
    )
      count++;
    iterator.close();
    return count;
  }

  list(): ListedLease[] {
    return this.#pages(leasesRead(), decodeLeasePage).flatMap(({ leases }) => leases);
  }

  keysOf(id: string): string[] {
    const pages = this.#pages(leaseKeysRead(id), (reader) => decodePage(reader, "keys"));
    return pages.flatMap(({ rows }) => rows.map(({ key }) => fromUtf8(key)));
  }

  #pages<Page extends { readonly next: Bytes | undefined }>(
    read: RangeRead,
    decode: (reader: ByteReader) => Page,
  ): Page[] {
    const writer = new ByteWriter();
    this.machine.writePage(writer, read, { bytesMax: 12, hasTime: () => true }, this.nowMs);
    const page = decode(new ByteReader(writer.view()));
    if (page.next === undefined) return [page];
    return [page, ...this.#pages(decodeRangeRead(new ByteReader(page.next)), decode)];
  }
}
