import type { Limits, ServerConfig } from "./config.ts";
import { defaultLimits } from "./defaults.ts";
import { putOverheadBytes } from "./reload.ts";

const mebibyte = 1024 * 1024;

/**
 * Returns the default limits of a process that may use `memoryBytes`. From 2 GiB on, they are `defaultLimits`. A limit
 * that must hold a put does not shrink below `putBytes`, so a configuration that is valid on one machine is valid on all.
 */
export function defaultLimitsFor(memoryBytes: number, putBytes: number): Limits {
  const share = (key: keyof Limits, divisor: number, leastBytes: number): number =>
    Math.min(
      defaultLimits[key],
      Math.ceil(Math.max(memoryBytes / divisor, leastBytes) / mebibyte) * mebibyte,
    );
  return {
    ...defaultLimits,
    // A store has up to three memtables, each with an index.
    memtableBytes: share("memtableBytes", 32, 0),
    uncommittedBytes: share("uncommittedBytes", 32, putBytes),
    clientOutputBytes: share("clientOutputBytes", 32, putBytes),
    // An event of a watch can have two values, and may take half of this limit.
    clientBytes: share("clientBytes", 4, 4 * putBytes),
    requestsInFlight: Math.min(defaultLimits.requestsInFlight, Math.ceil(memoryBytes / (16 * 1024))),
  };
}

/** Returns `limits` after the memory has changed. A limit follows if it equals its default for the earlier memory. */
export function resizedLimits(
  { limits, etcd }: Pick<ServerConfig, "limits" | "etcd">,
  fromBytes: number,
  toBytes: number,
): Limits {
  const putBytes = limits.keyBytes + Math.max(limits.valueBytes, etcd?.requestBytes ?? 0) + putOverheadBytes;
  const [from, to] = [defaultLimitsFor(fromBytes, putBytes), defaultLimitsFor(toBytes, putBytes)];
  const resized = { ...limits };
  for (const key of Object.keys(from) as (keyof Limits)[])
    if (limits[key] === from[key]) resized[key] = to[key];
  return resized;
}

/** Returns how much memory the clients of all ports may hold together. One port alone can always use its whole limit. */
export function allClientBytesFor(memoryBytes: number, { clientBytes }: Limits): number {
  return Math.max(clientBytes, Math.floor(memoryBytes / 2));
}
