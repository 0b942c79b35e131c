import { type Bytes, compareBytes, successorOf } from "../../lib/bytes.ts";
import type { GivenRange } from "../arguments/given-range.ts";

/** The bounds of a range as Level gives them. `gte` overrides `gt`, and `lte` overrides `lt`. */
export type Bounds = Partial<Readonly<Record<"gt" | "gte" | "lt" | "lte", Bytes>>>;

/** A range of keys of the cluster. It includes `start` and excludes `end`. */
export interface ClusterRange extends GivenRange {
  readonly prefix: Bytes;
  readonly start: Bytes;
  readonly end?: Bytes;
}

/** Converts between the keys of the Level API and the keys stored in the cluster, by adding or removing a prefix. */
export class LevelKeys {
  readonly #prefix: Bytes;

  constructor(prefix: Bytes) {
    this.#prefix = prefix;
  }

  /** Prepends the database's prefix. The result is a copy, so the caller may modify `levelKey` afterwards. */
  clusterKey(levelKey: Bytes): Bytes {
    return Buffer.concat([this.#prefix, levelKey]);
  }

  levelKey(clusterKey: Bytes): Buffer {
    return asBuffer(clusterKey, this.#prefix.length);
  }

  range({ gt, gte, lt, lte }: Bounds): ClusterRange {
    const prefix = this.#prefix;
    const start = gte ?? (gt && successorOf(gt));
    const end = lte ? successorOf(lte) : lt;
    return {
      prefix,
      start: start ? this.clusterKey(start) : prefix,
      ...(end && { end: this.clusterKey(end) }),
    };
  }
}

export function contains({ start, end }: ClusterRange, key: Bytes): boolean {
  return compareBytes(start, key) <= 0 && (end === undefined || compareBytes(key, end) < 0);
}

/** Wraps `bytes` in a Buffer without copying, and skips the first `from` bytes. */
export function asBuffer(bytes: Bytes, from = 0): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset + from, bytes.length - from);
}
