import { AbstractSnapshot } from "abstract-level";
import type { Snapshot } from "./level-db.ts";

/** The declarations of abstract-level lack the argument of this constructor. */
const SnapshotBase: new (options: object) => AbstractSnapshot = AbstractSnapshot;

/** The snapshot of KvraftLevel. */
export class LevelSnapshot extends SnapshotBase {
  readonly inner: Snapshot;
  isReleased = false;

  constructor(options: object, inner: Snapshot) {
    super(options);
    this.inner = inner;
  }

  protected async _close(): Promise<void> {
    this.isReleased = true;
    this.inner[Symbol.dispose]();
  }
}
