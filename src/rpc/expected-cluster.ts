import { noId } from "./hello.ts";

/** Longer than a restart, so that one misplaced server does not end the watches of a cluster that comes back. */
const replacedAfterMs = 30_000;

/**
 * Pins a client to one cluster id. The id is either configured, or learned from the first server that reports one. This
 * protects the client when a server from a different cluster takes over a member's address.
 */
export class ExpectedCluster {
  #clusterId: string;
  /** The first answer of another cluster since the last one of the expected cluster, in monotonic ms. */
  #foreignSinceMs = Number.POSITIVE_INFINITY;

  constructor(clusterId: string = noId) {
    this.#clusterId = clusterId;
  }

  /** The id of the expected cluster, or `noId` while it is not known. */
  get clusterId(): string {
    return this.#clusterId;
  }

  /** Lets the next server that reports an id decide again. */
  forget(): void {
    this.#clusterId = noId;
    this.heardOwn();
  }

  heardOwn(): void {
    this.#foreignSinceMs = Number.POSITIVE_INFINITY;
  }

  heardForeign(nowMs: number): void {
    this.#foreignSinceMs = Math.min(this.#foreignSinceMs, nowMs);
  }

  /** Whether another cluster has taken the addresses, as after a restore, although some servers may be silent. */
  isReplaced(nowMs: number): boolean {
    return nowMs - this.#foreignSinceMs >= replacedAfterMs;
  }

  /**
   * Returns whether the client may use a server that reports `clusterId`. If the client does not know its cluster's id yet,
   * it adopts `clusterId`. A server without a cluster (`noId`) is always allowed, because it has no data.
   */
  admits(clusterId: string): boolean {
    if (this.#clusterId === noId) this.#clusterId = clusterId;
    return clusterId === noId || clusterId === this.#clusterId;
  }
}
