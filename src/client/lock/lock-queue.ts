/**
 * The queue of a lock or an election. Each program that holds the lock or waits for it has one key with its own lease:
 *
 *     key := name "/" id of the lease          example: backup/7c0e19d2a4b3f851
 *
 * The queue is ordered by creation revision, and the oldest key holds the lock. After a client has released the lock, it may
 * use the same key again with a new lease (spare-keys.ts). The key then still contains the id of the old lease.
 */

import { type Bytes, concatBytes, copyBytes, equalBytes, fromUtf8, toUtf8 } from "../../lib/bytes.ts";
import type { ByteReader } from "../../lib/codec.ts";
import type { AnswerHead } from "../../rpc/reply.ts";
import { rangeOfPrefix } from "../../wire/key-range.ts";
import type { KeyRecord } from "../../wire/key-record.ts";
import { queryOf } from "../../wire/query.ts";
import { decodeTransactionResult } from "../../wire/transaction/transaction-result.ts";
import type { GivenBytes } from "../arguments/given-bytes.ts";
import { isLeaseId } from "../arguments/given-lifetime.ts";
import { keyOf } from "../arguments/given-range.ts";
import type { CallContext, CallOptions } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import type { KeyClient } from "../key-client.ts";
import { hasCode, KVError } from "../kv-error.ts";
import type { ScannedRecord } from "../reads/scanned-record.ts";
import {
  type CauseListener,
  type CauseOption,
  type DelayWarning,
  errorCause,
  onCause,
} from "../watch/delay-warning.ts";
import type { Watch } from "../watch/open-watch.ts";
import type { WatchOptions } from "../watch/watch-options.ts";
import { changeOf } from "../writes/change.ts";
import { transactionOf } from "../writes/compound-writes.ts";

export type QueueClient = Pick<KeyClient, "scan"> & { watch(options: WatchOptions & CauseOption): Watch };

export interface QueuePlace {
  readonly revision: number;
  readonly isQueued: boolean;
  /** The key directly ahead in the lock's queue. Undefined for the holder of the lock. */
  readonly ahead: Bytes | undefined;
}

/** Keys of the queue, the newest first. */
interface QueueRows {
  readonly revision: number;
  readonly rows: readonly { readonly key: Bytes; readonly created: number }[];
}

export class LockQueue {
  readonly name: Bytes;
  readonly prefix: Bytes;
  readonly #client: QueueClient;

  /** Throws TypeError if `name` is empty, which usually means that the caller forgot to set a variable. */
  constructor(client: QueueClient, name: GivenBytes) {
    this.#client = client;
    this.name = keyOf(name);
    if (this.name.length === 0) throw new TypeError("Cannot use an empty name for a lock or an election");
    this.prefix = concatBytes([this.name, toUtf8("/")]);
  }

  keyOf(leaseId: string): Bytes {
    return concatBytes([this.prefix, toUtf8(leaseId)]);
  }

  /**
   * Whether `key` is one of this lock's keys, which consist of `prefix` and a lease id. The caller must have checked that
   * `key` begins with `prefix`. The prefix alone is not enough: the lock "a" has the prefix "a/", but the keys of the lock
   * "a/b" also begin with it.
   */
  has(key: Bytes, { lease, count }: Pick<KeyRecord, "lease" | "count">): boolean {
    // Ignore a key that was created without a lease, as by a late put. It would never expire, and would block the lock.
    if (lease === undefined && count === 1) return false;
    return isQueueName(fromUtf8(key.subarray(this.prefix.length)), lease);
  }

  /**
   * Returns the records of all keys in the lock's queue, and the revision at which they were read. The oldest key comes
   * first: it holds the lock.
   */
  async read(
    options: CallOptions & { readonly revision?: number },
  ): Promise<{ records: ScannedRecord[]; revision: number }> {
    const scan = this.#client.scan({ ...options, prefix: this.prefix });
    const records: ScannedRecord[] = [];
    for await (const record of scan) if (this.has(record.key, record)) records.push(record);
    return { records: records.sort((a, b) => a.created - b.created), revision: scan.revision! };
  }

  /**
   * Finds the key that was created at the revision `fence`, and the key directly ahead of it. The servers search,
   * so the answer does not grow with the queue.
   */
  async placeOf(fence: number, core: ClientCore, options: CallOptions): Promise<QueuePlace> {
    const { rows, revision } =
      (await this.#newestUpTo(fence, core, options)) ?? (await this.#allUpTo(fence, options));
    return { revision, isQueued: rows[0]?.created === fence, ahead: rows[1]?.key };
  }

  async #allUpTo(fence: number, options: CallOptions): Promise<QueueRows> {
    const { records, revision } = await this.read(options);
    return { revision, rows: records.filter(({ created }) => created <= fence).reverse() };
  }

  /** Returns at least two keys of the queue if there are so many. Undefined if the servers have not kept their answer. */
  async #newestUpTo(fence: number, core: ClientCore, options: CallOptions): Promise<QueueRows | undefined> {
    const fields = { reads: "heads", sortBy: "created", isDescending: true, createdMax: fence } as const;
    // The keys of nested locks have the same prefix, and may fill the limit.
    for (let limit = 2; ; limit *= 8) {
      const query = queryOf(rangeOfPrefix(this.prefix), { ...fields, limit });
      const transaction = transactionOf([], [{ type: "query", query }]);
      const read = (payload: ByteReader, { revision }: AnswerHead) => {
        const { rows, hasMore } = decodeTransactionResult(payload, transaction).results[0]!;
        const own = rows!.filter(({ key, record }) => this.has(key, record!));
        return {
          revision,
          hasMore,
          rows: own.map(({ key, record }) => ({ key: copyBytes(key), created: record!.created })),
        };
      };
      try {
        const found = await core.send("read the queue of the lock", changeOf(transaction), read, options);
        if (found.rows.length >= 2 || found.hasMore !== true) return found;
      } catch (error) {
        if (hasCode(error, "ErrResultGone") || hasCode(error, "ErrTooMuch")) return undefined;
        if (!(error instanceof KVError) || error.outcome !== "unknown") throw error;
        // The query travels as a write, but it changes nothing.
        throw new KVError("not-done", error.code, error.message);
      }
    }
  }

  /** Waits for a deletion of `key` at a revision above `revision`. The deletion may have happened before this call. */
  async awaitDeletion(key: Bytes, revision: number, signal: AbortSignal): Promise<void> {
    for await (const _ of this.#client.watch({
      key,
      from: revision + 1,
      types: ["delete", "expired"],
      signal,
      // The lock's lease ends a wait that an outage has made hopeless, so a warning would add nothing.
      [onCause]: () => {},
    }))
      return;
  }

  /**
   * Yields the record of the lock's holder, or undefined if the lock is free. Yields again after each change. If the caller
   * iterates slowly, the servers may discard changes before it has read them. The iteration then skips those changes, and
   * continues with the current holder, as it does after the cluster has been reverted.
   */
  async *observe(
    { search, delayWarning }: CallContext,
    options: CallOptions & CauseOption,
  ): AsyncGenerator<ScannedRecord | undefined, undefined> {
    const delayed = options[onCause] ?? delayWarning.listener(false);
    let told: { readonly first: ScannedRecord | undefined } | undefined;
    for (;;) {
      try {
        for await (const first of this.#firstKeys(options, delayWarning, delayed)) {
          if (told !== undefined && isSameRecord(told.first, first)) continue;
          told = { first };
          yield first;
        }
      } catch (error) {
        if (told === undefined || !isTemporary(error)) {
          delayed(undefined, true);
          throw error;
        }
        if (!hasCode(error, "ErrCompacted")) delayed(errorCause(error, search));
      }
    }
  }

  /**
   * Yields the record of the lock's holder, or undefined if the lock is free. Yields once at the start, and again after each
   * change under `prefix`, even if the holder is the same. Ends if the cluster has been reverted.
   */
  async *#firstKeys(
    options: CallOptions,
    warning: DelayWarning,
    delayed: CauseListener,
  ): AsyncGenerator<ScannedRecord | undefined, undefined> {
    let { records, revision } = await this.read(options).finally(warning.awaitFirstRead());
    delayed(undefined);
    yield records[0];
    // The Map stays in queue order without sorting: it keeps insertion order, and new waiters always join at the back.
    const queue = new Map(records.map((record) => [record.keyText, record]));
    do {
      // As in keep-following.ts, no watch is trusted after an outage, because a reverted cluster reuses revisions.
      let wasDelayed = false;
      const watch = this.#client.watch({
        ...options,
        prefix: this.prefix,
        from: revision + 1,
        progress: true,
        onDelay: (reason) => {
          wasDelayed = true;
          if (reason === undefined) watch.close();
        },
        [onCause]: delayed,
      });
      for await (const update of watch) {
        if (wasDelayed || update.revision <= revision) continue;
        revision = update.revision;
        for (const { key, keyText, record } of update.events) {
          if (record?.created !== queue.get(keyText)?.created) queue.delete(keyText);
          if (record !== undefined && this.has(key, record)) queue.set(keyText, record);
          else queue.delete(keyText);
        }
        yield queue.values().next().value;
      }
    } while (await this.#hadQueue(queue, revision, options));
  }

  async #hadQueue(
    queue: Map<string, ScannedRecord>,
    revision: number,
    options: CallOptions,
  ): Promise<boolean> {
    try {
      const { records } = await this.read({ ...options, revision });
      return (
        records.length === queue.size && records.every((each) => isSameRecord(each, queue.get(each.keyText)))
      );
    } catch (error) {
      if (hasCode(error, "ErrFutureRevision")) return false;
      throw error;
    }
  }
}

/** Revisions alone do not tell, because a reverted cluster reuses them. */
function isSameRecord(a: ScannedRecord | undefined, b: ScannedRecord | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  return (
    a.created === b.created &&
    a.modified === b.modified &&
    equalBytes(a.key, b.key) &&
    equalBytes(a.value, b.value)
  );
}

/**
 * Whether the part of a key after "NAME/" is a lease id. etcd's clients omit its leading zeros. Such a short id counts only
 * if it is the key's own `lease`, because "jobs/1" is more often a program's data.
 */
export function isQueueName(name: string, lease: string | undefined): boolean {
  return isLeaseId(name) || name.padStart(16, "0") === lease;
}

/** Whether a call that waits for a lock, or observes it, should retry after this error. */
export function isTemporary(error: unknown): boolean {
  return hasCode(error, "Deadline") || hasCode(error, "ErrCompacted") || hasCode(error, "ErrSessionEnded");
}
