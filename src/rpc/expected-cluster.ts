import { noId } from "./hello.ts";

/**
 * Pins a client to one cluster id. The id is either configured, or learned from the first server that reports one. This
 * protects the client when a server from a different cluster takes over a member's address.
 */
export class ExpectedCluster {
  #clusterId: string;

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
