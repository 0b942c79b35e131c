import type { Clock } from "../../env/clock.ts";
import { Scope } from "../../env/tasks/scope.ts";
import type { KVClient } from "../kv-client.ts";
import { KVError } from "../kv-error.ts";

/**
 * The interval, in ms, of the dummy reads that protect a revision from compaction. Each read protects the revision for about
 * 60 s, or 30 s if the leader changes.
 */
const renewalMs = 10_000;
/** The client stops protecting a revision from compaction after this many ms, in case the program never releases it. */
const heldMsMax = 600_000;

/**
 * Keeps the cluster's current revision readable for a snapshot or an iterator. The servers do not discard a revision that a
 * client has read recently, so this class sends a dummy read at that revision periodically. It stops on `release`, or after
 * `heldMsMax`.
 */
export class HeldRevision {
  /** The cluster's revision, fetched by the constructor. Rejects with a KVError when the cluster does not answer. */
  readonly revision: Promise<number>;
  readonly #client: KVClient;
  readonly #scope: Scope;

  constructor(client: KVClient, clock: Clock, signal?: AbortSignal) {
    this.#client = client;
    this.#scope = new Scope(clock);
    this.revision = presentRevision(client, signal);
    this.#scope.every(renewalMs, () => void this.#renew());
    this.#scope.after(heldMsMax, () => this.release());
  }

  release(): void {
    this.#scope.close();
  }

  async #renew(): Promise<void> {
    try {
      await this.#client.count({ ...noKeys, revision: await this.revision, timeoutMs: renewalMs });
    } catch (error) {
      // Stop the periodic reads after a permanent error. No need to report it: the program's next read gets the same error.
      if (error instanceof KVError && ["Closed", "ErrCompacted"].includes(error.code)) this.release();
    }
  }
}

const noKeys = { end: "" };

/** Returns a revision that contains every write that was acknowledged before this call. */
export async function presentRevision(client: KVClient, signal?: AbortSignal): Promise<number> {
  const scan = client.scan({ ...noKeys, ...(signal && { signal }) });
  await scan[Symbol.asyncIterator]().next();
  return scan.revision!;
}
