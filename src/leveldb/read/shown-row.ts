import { type Bytes, compareRange, emptyBytes } from "../../lib/bytes.ts";
import type { MutableLife } from "../record.ts";

/**
 * The current row of an iterator, for a reader that copies it at once. `bytes` contains the key and the value at the given
 * offsets. So a scan creates no object for a row.
 */
export class ShownRow implements MutableLife {
  bytes: Bytes = emptyBytes;
  keyStart = 0;
  keyEnd = 0;
  isDeleted = false;
  /** The value begins here. A deleted key has none. */
  valueStart = 0;
  valueEnd = 0;
  created = 0;
  modified = 0;
  count = 0;
  lease: string | undefined;
  expires: number | undefined;
  /** Whether `created` and `count` include the puts in older memtables and runs. Only cursors use it. */
  isComplete = false;

  /** Compares the key with another one, as `compareBytes` does. */
  compareKey(key: Bytes): number {
    return compareRange(this.bytes, this.keyStart, this.keyEnd, key);
  }
}
