import { noId } from "./hello.ts";

/**
 * Pins a client to one cluster: the one whose id it was given, or else that of the first server that answers. This keeps
 * the client from using a server of another cluster that takes over a member's address.
 */
export class ExpectedCluster {
  #clusterId: string;

  constructor(clusterId: string = noId) {
    this.#clusterId = clusterId;
  }

  /** `noId` while the cluster is not known. */
  get clusterId(): string {
    return this.#clusterId;
  }

  /**
   * Returns whether the client may use a server of this cluster. A server that is in no cluster yet is allowed, because it
   * has no data. If the client does not expect a cluster yet, it expects this one from now on.
   */
  admits(clusterId: string): boolean {
    if (this.#clusterId === noId) this.#clusterId = clusterId;
    return clusterId === noId || clusterId === this.#clusterId;
  }
}
