import { type Bytes, compareRange, emptyBytes } from "../../lib/bytes.ts";
import { ByteReader } from "../../lib/codec.ts";
import { leaseBytes, type MutableLife } from "../record.ts";

/**
 * The current row of an iterator, with key and value as offsets into `bytes`. The iterator reuses this object for every
 * row to avoid allocations, so the caller must copy what it wants to keep.
 */
export class ShownRow implements MutableLife {
  bytes: Bytes = emptyBytes;
  keyStart = 0;
  keyEnd = 0;
  isDeleted = false;
  /** Offset of the value in `bytes`. Meaningless if `isDeleted`. */
  valueStart = 0;
  valueEnd = 0;
  /** The length of the value, also in a read of heads, in which the offsets may show an empty one. */
  valueBytes = 0;
  created = 0;
  modified = 0;
  count = 0;
  hasLease = false;
  readonly leaseId: Bytes = new Uint8Array(leaseBytes);
  expires: number | undefined;
  /**
   * Whether `created` and `count` are final. If false, older memtables or runs may hold earlier puts of the key, which these
   * fields do not include yet. Only the store itself uses this flag.
   */
  isComplete = false;

  /** The text is made on demand, because it costs more than the rest of the row. */
  get lease(): string | undefined {
    return this.hasLease ? new ByteReader(this.leaseId).id() : undefined;
  }

  /** Compares this row's key with `key`, as `compareBytes` does. */
  compareKey(key: Bytes): number {
    return compareRange(this.bytes, this.keyStart, this.keyEnd, key);
  }
}
