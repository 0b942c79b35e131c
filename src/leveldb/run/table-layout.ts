/**
 * How blocks of rows are compressed:
 *
 * - "none": not at all. Reads are fastest.
 * - "prefixes": a key leaves out the first bytes that it shares with the key before it.
 * - "zstd": like "prefixes", and then zstd compresses the block.
 */
export type Compression = "none" | "prefixes" | "zstd";

/** Settings for writing table files. Reading does not depend on them. `StoreOptions` explains the fields. */
export interface TableLayout {
  readonly blockBytes: number;
  readonly filterBitsPerKey: number;
  readonly compression: Compression;
  readonly compressionLevel: number;
  /** Whether files with large values get heads (heads.ts). */
  readonly keepsHeads?: boolean;
  /** Whether files with history are split (split.ts). */
  readonly splits?: boolean;
  /** Whether a block overflows instead of leaving much of its page empty. A bad sector may then cost eight blocks. */
  readonly fillsPages?: boolean;
}

/** The settings that servers write table files with. Every released version can read such files. */
export const defaultLayout: TableLayout = {
  blockBytes: 4096,
  filterBitsPerKey: 10,
  compression: "none",
  compressionLevel: 1,
};
