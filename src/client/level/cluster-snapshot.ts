import { AbstractSnapshot } from "abstract-level";
import type { HeldRevision } from "./held-revision.ts";

/** `AbstractSnapshot` with a corrected type: the typings of abstract-level omit the constructor's `options` parameter. */
const Snapshot: new (options: object) => AbstractSnapshot = AbstractSnapshot;

/** The state of the cluster at one revision. */
export class ClusterSnapshot extends Snapshot {
  readonly #held: HeldRevision;

  constructor(options: object, held: HeldRevision) {
    super(options);
    this.#held = held;
  }

  /**
   * The cluster revision that this snapshot reads. The revision is fetched asynchronously after `snapshot()` is called. So
   * the snapshot may include writes that other clients make before this promise resolves. But it never includes writes that
   * this database instance issues after `snapshot()`.
   */
  get revision(): Promise<number> {
    return this.#held.revision;
  }

  protected async _close(): Promise<void> {
    this.#held.release();
  }
}
