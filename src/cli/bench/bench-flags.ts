import { parseSize } from "../../config/units.ts";
import { usageError } from "../args.ts";
import type { Call, Flag, Syntax } from "../context.ts";
import { wholeNumber } from "../kv/range-flags.ts";
import { distributions, requestKinds, type WorkloadOptions } from "./workload.ts";

export interface BenchPlan extends WorkloadOptions {
  readonly clients: number;
  readonly connections: number;
  readonly seconds: number;
  readonly warmUpSeconds: number;
  readonly rate: number | undefined;
}

export const benchFlags = [
  { name: "clients", value: "N", summary: "at most N requests are under way (default 64)" },
  { name: "connections", value: "N", summary: "the clients share N connections (default 4)" },
  { name: "seconds", value: "N", summary: "how long to measure (default 10)" },
  { name: "warm-up", value: "N", summary: "first send requests for N seconds that do not count (default 0)" },
  { name: "mix", value: "MIX", summary: "put, get, scan, txn, or weights like get=9,put=1 (default put)" },
  { name: "value-size", value: "SIZE", summary: "a size like 1KiB, or a range like 16-4KiB (default 256)" },
  { name: "key-count", value: "N", summary: "use N different keys (default 100000, fewer for large values)" },
  { name: "distribution", value: "NAME", summary: "uniform, zipf or sequential keys (default uniform)" },
  { name: "scan-keys", value: "N", summary: "a scan reads N records (default 100)" },
  { name: "rate", value: "N", summary: "send N requests a second, instead of as many as possible" },
  { name: "prefix", value: "P", summary: "all keys begin with P (default kvraft-bench/)", mayBeEmpty: true },
] as const satisfies readonly Flag[];
type FlagName = (typeof benchFlags)[number]["name"];

/** Without --key-count, the number of keys is limited so that their values total at most about this many bytes. */
const defaultDataBytes = 64 * 1024 * 1024;
/** The largest value that a benchmark may write, in bytes. No server accepts a larger one. */
const valueSizeMax = 16 * 1024 * 1024;
const secondsMax = 1_000_000;

/**
 * Parses the flags of `kvraft bench`. Adds a random part to the key prefix, so that the benchmark touches no existing keys.
 */
export function benchPlanOf({ flags }: Call<FlagName>, command: Syntax): BenchPlan {
  const read = <T>(name: FlagName, wanted: string, parse: (text: string) => T | undefined) => {
    const text = flags.get(name);
    if (typeof text !== "string") return undefined;
    const value = parse(text);
    if (value !== undefined) return value;
    throw usageError(`--${name} found ${JSON.stringify(text)}, wanted ${wanted}`, command);
  };
  const whole = (name: FlagName, max: number, why = "") =>
    read(name, `a whole number from 1 to ${max}${why}`, (text) => wholeNumber(text, 1, max));
  const seconds = (name: FlagName, min: number) =>
    read(name, `a number of seconds from ${min} to ${secondsMax}`, (text) =>
      /^\d+(\.\d+)?s?$/.test(text) ? within(Number.parseFloat(text), min, secondsMax) : undefined,
    );
  const clients = whole("clients", 100_000) ?? 64;
  const sizes = read("value-size", "a size up to 16MiB like 1KiB, or a range like 16-4KiB", parseSizes);
  const [valueBytesMin, valueBytesMax] = sizes ?? [256, 256];
  const isNamed = (text: string) => distributions.find((name) => name === text);
  return {
    clients,
    connections: whole("connections", clients, ", the number of --clients") ?? Math.min(clients, 4),
    seconds: seconds("seconds", 0.01) ?? 10,
    warmUpSeconds: seconds("warm-up", 0) ?? 0,
    rate: whole("rate", 100_000_000),
    mix: read("mix", "put, get, scan or txn, or weights like get=9,put=1", parseMix) ?? { put: 1 },
    valueBytesMin,
    valueBytesMax,
    keyCount: whole("key-count", 1e10) ?? Math.min(100_000, Math.ceil(defaultDataBytes / valueBytesMax)),
    distribution: read("distribution", "uniform, zipf or sequential", isNamed) ?? "uniform",
    scanKeys: whole("scan-keys", 1e9) ?? 100,
    prefix: `${flags.get("prefix") ?? "kvraft-bench/"}${crypto.getRandomValues(new Uint8Array(8)).toHex()}/`,
  };
}

function within(number: number | undefined, min: number, max: number): number | undefined {
  return number !== undefined && number >= min && number <= max ? number : undefined;
}

function parseSizes(text: string): [min: number, max: number] | undefined {
  const sizes = text.split("-").map((part) => within(parseSize(part), 0, valueSizeMax));
  const [min, max] = [sizes[0], sizes.at(-1)];
  return sizes.length <= 2 && min !== undefined && max !== undefined && min <= max ? [min, max] : undefined;
}

function parseMix(text: string): BenchPlan["mix"] | undefined {
  const mix: BenchPlan["mix"] = {};
  for (const part of text.split(",")) {
    const [, name, weight = "1"] = /^(\w+)(?:=(\d{1,9}))?$/.exec(part) ?? [];
    const kind = requestKinds.find((each) => each === name);
    if (kind === undefined || kind in mix) return undefined;
    mix[kind] = Number(weight);
  }
  return Object.values(mix).some((weight) => weight > 0) ? mix : undefined;
}
