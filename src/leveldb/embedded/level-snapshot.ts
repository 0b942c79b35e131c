import { AbstractSnapshot } from "abstract-level";
import type { Snapshot } from "./embedded-level-db.ts";

/** `AbstractSnapshot`, retyped because abstract-level's type declarations omit the constructor's `options` argument. */
const SnapshotBase: new (options: object) => AbstractSnapshot = AbstractSnapshot;

/** Wraps a `LevelDB` snapshot in the interface of abstract-level. `KvraftLevel.snapshot()` returns it. */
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
