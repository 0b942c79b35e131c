import type { Clock } from "../../env/clock.ts";
import { type EmbeddedEnv, embeddedEnv } from "../../env/embedded-env.ts";
import { KvraftError } from "../../lib/error.ts";
import type { StoreOptions } from "../options.ts";
import { wrongOption } from "../settings.ts";

/**
 * The options of `LevelDB.open`, with the names that LevelDB and classic-level use. They may differ each time a database
 * is opened.
 */
export interface Options {
  /** Creates the directory and the database if they do not exist. Default: false. */
  readonly createIfMissing?: boolean | undefined;
  /** Throws EXISTS if the database exists. Default: false. */
  readonly errorIfExists?: boolean | undefined;
  /**
   * Makes `open` verify all files. `open` then also fails if a write is missing from the middle of the log, even if that
   * write was never synced. Reads verify checksums with or without this option. Default: false.
   */
  readonly paranoidChecks?: boolean | undefined;
  /** The size at which a memtable is flushed, in bytes. Up to three memtables exist at a time. Default: 16 MiB. */
  readonly writeBufferSize?: number | undefined;
  /** The size of the block cache, in bytes. Default: 8 MiB. */
  readonly cacheSize?: number | undefined;
  /** The size of a block, in bytes. Table files are read in whole blocks. Default: 4,096. */
  readonly blockSize?: number | undefined;
  /** The target size of a table file, in bytes. Default: an eighth of `writeBufferSize`, at most 8 MiB. */
  readonly maxFileSize?: number | undefined;
  /** How many files are kept open for reads. Default: 1,000 shared by all databases, or fewer if `ulimit -n` is low. */
  readonly maxOpenFiles?: number | undefined;
  /** Bits for each key in the Bloom filter of a file; 0 for no filter. Default: 10. */
  readonly filterBitsPerKey?: number | undefined;
  /** How new files are compressed. True means "zstd", and false means "none". Default: "none", which reads fastest. */
  readonly compression?: boolean | "none" | "prefixes" | "zstd" | undefined;
  /** The zstd compression level. Higher levels compress better, but more slowly. Default: 1. */
  readonly compressionLevel?: number | undefined;
  /** Receives the database's diagnostic messages, one line per call. It is called asynchronously. */
  readonly infoLog?: ((line: string) => void) | undefined;
  /** Replaces the disk, the clock and the threads, for tests. Its interface may change with any version. */
  readonly env?: EmbeddedEnv | undefined;
}

const writeBufferBytesMin = 1024;
/**
 * The maximum of the option `writeBufferSize`. A write-ahead log file grows to about `writeBufferSize` bytes, and `open`
 * must read the whole file into memory.
 */
const writeBufferBytesMax = 1024 ** 3;

/** The script of the worker thread: `worker.ts` when run from source, and `worker.js` in the published package. */
const workerProgram = new URL(import.meta.url.endsWith(".ts") ? "worker.ts" : "worker.js", import.meta.url);

export function envOf({ env, maxOpenFiles }: Options): EmbeddedEnv {
  checkRange("maxOpenFiles", maxOpenFiles, 1, 2 ** 31);
  return env ?? embeddedEnv(workerProgram, maxOpenFiles);
}

/** Converts the public options into `StoreOptions`. Validates some of them; the store validates the others. */
export function storeOptionsOf(options: Options, clock: Clock): StoreOptions {
  const { compression, infoLog } = options;
  checkKinds(options);
  checkRange("writeBufferSize", options.writeBufferSize, writeBufferBytesMin, writeBufferBytesMax);
  // The store also checks the next three options. Check them here first, because the store's error messages use internal
  // option names.
  checkRange("cacheSize", options.cacheSize, 0, 64 * 1024 ** 3);
  checkRange("blockSize", options.blockSize, 1024, 1024 ** 2);
  checkRange("maxFileSize", options.maxFileSize, 1024, 4 * 1024 ** 3);
  return {
    createIfMissing: options.createIfMissing ?? false,
    errorIfExists: options.errorIfExists ?? false,
    paranoidChecks: options.paranoidChecks,
    memtableBytesMax: options.writeBufferSize,
    cacheBytesMax: options.cacheSize,
    blockBytes: options.blockSize,
    tableBytesMax: options.maxFileSize,
    filterBitsPerKey: options.filterBitsPerKey,
    compression: typeof compression === "boolean" ? (compression ? "zstd" : "none") : compression,
    compressionLevel: options.compressionLevel,
    // Defer the user's `infoLog` callback: it might throw or write to the database while the store is in mid-operation.
    report: (line) => infoLog && clock.soon(() => infoLog(line)),
    acceptsRepaired: true,
  };
}

const types = {
  createIfMissing: "boolean",
  errorIfExists: "boolean",
  paranoidChecks: "boolean",
  infoLog: "function",
};

/** Unsupported options that would be dangerous to ignore, each with the explanation for its error message. */
const refused = {
  comparator: "keys are always in the order of their bytes; encode the keys so that this order fits",
  sync: "it belongs to a write; pass { sync: true } to each write that needs it",
  readOnly: "every open may write to the directory; open a copy",
};

/**
 * Throws if an option has the wrong type (see `types`) or is not supported (see `refused`). Unknown options are allowed,
 * because abstract-level and its plugins pass along options of their own.
 */
function checkKinds(options: Options): void {
  for (const [name, type] of Object.entries(types)) {
    const value: unknown = Reflect.get(options, name) ?? undefined;
    if (value !== undefined && typeof value !== type) throw wrongOption(name, value, `a ${type}`);
  }
  for (const [name, reason] of Object.entries(refused))
    if (Reflect.get(options, name))
      throw new KvraftError("INVALID_ARGUMENT", `Cannot use the option ${name}: ${reason}`);
}

function checkRange(name: string, value: number | undefined, min: number, max: number): void {
  if (value === undefined || (Number.isInteger(value) && value >= min && value <= max)) return;
  throw wrongOption(name, value, `a whole number from ${min} to ${max}`);
}
