import { AbstractSnapshot } from "abstract-level";
import type { HeldRevision } from "./held-revision.ts";

/** The types of abstract-level lack the argument of this constructor. */
const Snapshot: new (options: object) => AbstractSnapshot = AbstractSnapshot;

/** The state of the cluster at one revision. */
export class ClusterSnapshot extends Snapshot {
  readonly #held: HeldRevision;

  constructor(options: object, held: HeldRevision) {
    super(options);
    this.#held = held;
  }

  /**
   * The revision of the snapshot. Until this promise resolves, writes of other programs may still become a part of the
   * snapshot. Later writes through the same database never do.
   */
  get revision(): Promise<number> {
    return this.#held.revision;
  }

  protected async _close(): Promise<void> {
    this.#held.release();
  }
}
