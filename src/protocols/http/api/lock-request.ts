import { compare, type KVClient, operations, type WatchOptions } from "../../../client/kv-client.ts";
import { hasCode, KVError } from "../../../client/kv-error.ts";
import { isTemporary, type LockQueue } from "../../../client/lock/lock-queue.ts";
import { Operation } from "../../../client/writes/operation.ts";
import { type Bytes, compareBytes, toUtf8 } from "../../../lib/bytes.ts";
import { stranded } from "../../../service/watch/watches.ts";
import { HttpError } from "../../http1/http-error.ts";
import type { ApiCall } from "./route.ts";

/** The place of a request in the queue, at `revision`. `ahead` is undefined for the holder. */
interface QueuePosition {
  readonly revision: number;
  readonly fence: number;
  readonly ahead: Bytes | undefined;
}

/**
 * One request for a lock. It puts the key of its lease into the queue, and waits until that key is the oldest one.
 *
 * A client may repeat its request, at any member, while the earlier one still runs. So each request writes the key again,
 * and only the last writer may report success or delete the key. Otherwise one request could give away the lock that the
 * other has just reported.
 */
export class LockRequest {
  readonly #call: ApiCall;
  readonly #client: KVClient;
  readonly #queue: LockQueue;
  readonly #lease: string;
  readonly #key: Bytes;
  /** The revision at which this request has written the key. */
  #modified = 0;
  /** Whether this request may delete its key when it gives up. False while an earlier request may hold the lock with it. */
  #mayLeave = false;

  constructor(call: ApiCall, queue: LockQueue, lease: string) {
    this.#call = call;
    this.#client = call.client;
    this.#queue = queue;
    this.#lease = lease;
    this.#key = queue.keyOf(lease);
  }

  /** Returns the fence. Fails with 409 if the lock is not free within `waitMs`, or before the client disconnects. */
  async acquire(waitMs: number): Promise<number> {
    const { host, exchange } = this.#call;
    const late = new AbortController();
    const timer = host.env.clock.after(waitMs, () => late.abort());
    exchange.defer(() => timer.cancel());
    if (waitMs === 0) late.abort();
    await this.#join();
    try {
      return await this.#awaitTurn(AbortSignal.any([late.signal, exchange.signal]));
    } catch (error) {
      if (this.#mayLeave) await this.#leave();
      throw error;
    }
  }

  async #join(): Promise<void> {
    const [key, lease, value] = [this.#key, this.#lease, toUtf8(this.#call.given.holder ?? "")];
    const put = new Operation(
      { type: "put", key, value, lease, isPinned: true, returnsPrevious: false },
      () => {},
    );
    const done = await this.#client.transaction().if(compare.createdOf(key).is(0)).then(put).else(put).run();
    this.#modified = done.revision;
    this.#mayLeave = done.isTrue;
  }

  async #awaitTurn(stop: AbortSignal): Promise<number> {
    for (let isWaiting = false; ;) {
      if (this.#call.host.server?.services.member?.db.watches.isStranded)
        throw new HttpError(503, "Unreachable", `Cannot take the lock: ${stranded.text}`, "not-done");
      try {
        const { revision, fence, ahead } = await this.#place();
        if (ahead === undefined) return fence;
        this.#mayLeave = isWaiting = true;
        if (!stop.aborted) await this.#awaitChange(ahead, revision, stop);
      } catch (error) {
        if (!isWaiting || !(isTemporary(error) || hasCode(error, "Aborted"))) throw error;
      }
      if (!stop.aborted) continue;
      const text =
        "Cannot take the lock: another client holds it; try again, or give a longer wait such as wait=30s";
      throw new HttpError(409, "Locked", text, "not-done");
    }
  }

  async #place(): Promise<QueuePosition> {
    const scan = this.#client.scan({ prefix: this.#queue.prefix });
    const queue: { key: Bytes; created: number; modified: number }[] = [];
    for await (const record of scan) {
      const { key, created, modified } = record;
      if (this.#queue.has(key, record) && created <= this.#modified) queue.push({ key, created, modified });
    }
    queue.sort((a, b) => a.created - b.created);
    const at = queue.findIndex(({ key }) => compareBytes(key, this.#key) === 0);
    if (queue[at]?.modified === this.#modified)
      return { revision: scan.revision!, fence: queue[at].created, ahead: queue[at - 1]?.key };
    const why =
      at < 0
        ? "its lease has ended, or its key was deleted; use a lease that outlasts the wait, or renew it meanwhile"
        : "a newer request with the same lease has replaced it; give each contender a lease of its own";
    throw new HttpError(409, "LockLost", `The request cannot get the lock: ${why}`, "not-done");
  }

  /** Waits until the key ahead is deleted, or the own key changes, or this member ends the watches. */
  async #awaitChange(ahead: Bytes, revision: number, signal: AbortSignal): Promise<void> {
    const delayed = Promise.withResolvers<unknown>();
    const watchOf = (options: WatchOptions) =>
      this.#client.watch({ ...options, from: revision + 1, signal, onDelay: delayed.resolve });
    using other = watchOf({ key: ahead, types: ["delete", "expired"] });
    using own = watchOf({ key: this.#key });
    await Promise.race([
      delayed.promise,
      ...[other, own].map((watch) => watch[Symbol.asyncIterator]().next()),
    ]);
  }

  async #leave(): Promise<void> {
    const isOwn = compare.modifiedOf(this.#key).is(this.#modified);
    try {
      await this.#client.transaction().if(isOwn).then(operations.delete(this.#key)).run();
    } catch (error) {
      if (!(error instanceof KVError)) throw error;
      const advice = "the lease may still get the lock; repeat the request, or DELETE the lock";
      throw new HttpError(
        504,
        error.code,
        `Cannot leave the queue, so ${advice}: ${error.message}`,
        "unknown",
      );
    }
  }
}
