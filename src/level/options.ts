import type { Clock } from "../env/clock.ts";
import { type EmbeddedEnv, embeddedEnv } from "../env/embedded-env.ts";
import type { LevelDBOptions as StoreOptions } from "../leveldb/options.ts";
import { wrongOption } from "../leveldb/settings.ts";
import { KvraftError } from "../lib/error.ts";

/** The options of `LevelDB.open`, with the names that LevelDB and classic-level use. Each open may choose others. */
export interface Options {
  /** Creates the folder and the database if they do not exist. Default: false. */
  readonly createIfMissing?: boolean | undefined;
  /** Throws EXISTS if the database exists. Default: false. */
  readonly errorIfExists?: boolean | undefined;
  /** Checks all files during the open, and refuses every gap in the log. Reads check in any case. Default: false. */
  readonly paranoidChecks?: boolean | undefined;
  /** Bytes of writes that are collected in memory for one flush. Up to three such buffers exist. Default: 16 MiB. */
  readonly writeBufferSize?: number | undefined;
  /** Bytes of the cache for blocks. Default: 8 MiB. */
  readonly cacheSize?: number | undefined;
  /** Bytes of a block, the unit in which files are read. Default: 4,096. */
  readonly blockSize?: number | undefined;
  /** Bytes at which a file ends and the next begins. Default: an eighth of `writeBufferSize`, at most 8 MiB. */
  readonly maxFileSize?: number | undefined;
  /** Number of files that reads keep open. Default: 1,000 for all databases together, or fewer by `ulimit -n`. */
  readonly maxOpenFiles?: number | undefined;
  /** Bits for each key in the Bloom filter of a file; 0 for no filter. Default: 10. */
  readonly filterBitsPerKey?: number | undefined;
  /** How new files are compressed. True means "zstd", and false means "none". Default: "none", which reads fastest. */
  readonly compression?: boolean | "none" | "prefixes" | "zstd" | undefined;
  /** The level of zstd. Default: 1. */
  readonly compressionLevel?: number | undefined;
  /** Gets one line for each event that an operator may want to know, in a later turn of the event loop. */
  readonly infoLog?: ((line: string) => void) | undefined;
  /** Replaces the disk, the clock and the threads, for tests. Its interface may change with any version. */
  readonly env?: EmbeddedEnv | undefined;
}

const writeBufferBytesMin = 1024;
/** A file of the log is about as large as the write buffer, and an open reads it into memory in one piece. */
const writeBufferBytesMax = 1024 ** 3;

/** The worker is TypeScript in the sources and JavaScript in the package, as this file is. */
const workerProgram = new URL(import.meta.url.endsWith(".ts") ? "worker.ts" : "worker.js", import.meta.url);

export function envOf({ env, maxOpenFiles }: Options): EmbeddedEnv {
  checkRange("maxOpenFiles", maxOpenFiles, 1, 2 ** 31);
  return env ?? embeddedEnv(workerProgram, maxOpenFiles);
}

/** Translates the options for the store, which checks the rest of them. */
export function storeOptionsOf(options: Options, clock: Clock): StoreOptions {
  const { compression, infoLog } = options;
  checkKinds(options);
  checkRange("writeBufferSize", options.writeBufferSize, writeBufferBytesMin, writeBufferBytesMax);
  // The store would report these three under other names.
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
    // The store reports in the middle of its calls. There, a function that throws or writes would break the call.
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

/** Options of other databases that must not be ignored, with the reason why they do not exist here. */
const refused = {
  comparator: "keys are always in the order of their bytes; encode the keys so that this order fits",
  sync: "it belongs to a write; pass { sync: true } to each write that needs it",
  readOnly: "every open may write to the folder; open a copy",
};

/** Other unknown names are allowed, because abstract-level and its plugins pass their own options along. */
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
