import type { Bytes } from "../../lib/bytes.ts";

/**
 * Iterates over rows in key order. `bytes` contains the key and the record of the current row at the given offsets. A row's
 * bytes stay valid after one call of `advance`; the second call may overwrite them.
 */
export interface RowSource {
  readonly isValid: boolean;
  readonly bytes: Bytes;
  readonly keyStart: number;
  readonly keyEnd: number;
  readonly recordEnd: number;
  readonly sequence: number;
  advance(): void;
  /** If a source has this method, its row may be only a head (heads.ts) until this is called. Call it once for each row. */
  loadValue?(): void;
}

/**
 * Receives rows in the order of their keys. In `bytes`, the key is at [keyStart, keyEnd), and the record follows up to
 * `recordEnd`. `add` copies these bytes.
 */
export interface RunRowSink {
  add(bytes: Bytes, keyStart: number, keyEnd: number, recordEnd: number, sequence: number): void;
}
