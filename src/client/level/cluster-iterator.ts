import { AbstractIterator } from "abstract-level";
import type { Bytes } from "../../lib/bytes.ts";
import type { ClusterCursor } from "./cluster-cursor.ts";
import { throwForLevel } from "./error-codes.ts";
import type { HeldRevision } from "./held-revision.ts";
import { asBuffer, type LevelKeys } from "./level-keys.ts";

/**
 * An open cursor. `held` keeps the cursor's revision from being compacted. `held` is undefined if the program has passed a
 * `ClusterSnapshot`, because that snapshot already protects the revision.
 */
export interface OpenCursor {
  readonly cursor: ClusterCursor;
  readonly held: HeldRevision | undefined;
}

/** Implements `db.iterator()` on a `ClusterCursor`. abstract-level derives `db.keys()` and `db.values()` from it. */
export class ClusterIterator extends AbstractIterator<object, Buffer, Buffer> {
  readonly #space: LevelKeys;
  readonly #open: OpenCursor;

  constructor(database: object, options: object, space: LevelKeys, open: OpenCursor) {
    super(database, options);
    this.#space = space;
    this.#open = open;
  }

  protected async _next(): Promise<[Buffer, Buffer] | undefined> {
    return (await this._nextv(1))[0];
  }

  protected async _nextv(size: number): Promise<[Buffer, Buffer][]> {
    const rows = await this.#open.cursor.take(size).catch(throwForLevel);
    return rows.map(({ key, value }) => [this.#space.levelKey(key), asBuffer(value)]);
  }

  protected _seek(target: Bytes): void {
    this.#open.cursor.seek(this.#space.clusterKey(target));
  }

  protected async _close(): Promise<void> {
    this.#open.cursor.endScan();
    this.#open.held?.release();
  }
}
