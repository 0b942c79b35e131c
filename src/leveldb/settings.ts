import { KvraftError } from "../lib/error.ts";
import type { StoreOptions } from "./options.ts";
import { type Compression, defaultLayout, type TableLayout } from "./run/table-layout.ts";

/** The sizes and limits of a store: its validated options, with defaults filled in. */
export interface StoreSettings {
  readonly memtableBytesMax: number;
  readonly memtableBytesMin: number;
  readonly cacheBytesMax: number;
  readonly tableBytesMax: number;
  readonly runsMax: number;
  readonly layout: TableLayout;
}

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;
const gibibyte = 1024 * mebibyte;
const tablesPerMemtable = 8;
const compressions: readonly Compression[] = ["none", "prefixes", "zstd"];

/** Returns the settings for these options. Throws INVALID_ARGUMENT if an option is out of range. */
export function settingsOf(options: StoreOptions): StoreSettings {
  const whole = (name: keyof StoreOptions, standard: number, least: number, most: number): number => {
    const value = options[name] ?? standard;
    if (typeof value === "number" && Number.isInteger(value) && value >= least && value <= most) return value;
    throw wrongOption(name, value, `a whole number from ${least} to ${most}`);
  };
  const compression = options.compression ?? defaultLayout.compression;
  if (!compressions.includes(compression))
    throw wrongOption("compression", compression, '"none", "prefixes" or "zstd"');
  const memtableBytesMax = whole("memtableBytesMax", 16 * mebibyte, 0, Number.MAX_SAFE_INTEGER);
  const tableBytes = Math.min(Math.ceil(memtableBytesMax / tablesPerMemtable), 8 * mebibyte);
  return {
    memtableBytesMax,
    memtableBytesMin: whole("memtableBytesMin", memtableBytesMax, 0, Number.MAX_SAFE_INTEGER),
    cacheBytesMax: whole("cacheBytesMax", 8 * mebibyte, 0, 64 * gibibyte),
    tableBytesMax: whole("tableBytesMax", tableBytes, 0, 4 * gibibyte),
    runsMax: whole("runsMax", 16, 1, Number.MAX_SAFE_INTEGER),
    layout: {
      blockBytes: whole("blockBytes", defaultLayout.blockBytes, kibibyte, mebibyte),
      filterBitsPerKey: whole("filterBitsPerKey", defaultLayout.filterBitsPerKey, 0, 64),
      compression,
      compressionLevel: whole("compressionLevel", defaultLayout.compressionLevel, 1, 22),
    },
  };
}

export function wrongOption(name: string, value: unknown, wanted: string): KvraftError {
  const found = typeof value === "string" ? `"${value}"` : String(value);
  return new KvraftError(
    "INVALID_ARGUMENT",
    `Cannot use the option ${name}: it is ${found}, and must be ${wanted}`,
  );
}
