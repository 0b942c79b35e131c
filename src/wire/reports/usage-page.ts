/** The space that keys take is measured in pages. Each page says where the next begins. */
import type { Bytes } from "../../lib/bytes.ts";

export const slashByte = 0x2f;
export const usageDepthMax = 32;
export const largestKeysMax = 20;

/** The space of a key or of a prefix. */
export interface NamedSize {
  readonly name: Bytes;
  keys: number;
  liveBytes: number;
  historyBytes: number;
}

/**
 * Where the next page of a usage report resumes: a key, and the size so far of its versions from the revision `below` on.
 */
export interface UsagePlace extends NamedSize {
  readonly below: number;
}

export interface UsageRequest {
  readonly prefix: Bytes;
  readonly depth: number;
  readonly place: UsagePlace | undefined;
}

export interface UsagePage {
  readonly diskBytes: number;
  /** The sums of neighbouring keys that have the same prefix, in the order of the keys. Its last byte is its separator. */
  readonly prefixes: readonly NamedSize[];
  readonly largest: readonly NamedSize[];
  readonly next: UsagePlace | undefined;
}

export function spaceOf({ liveBytes, historyBytes }: Omit<NamedSize, "name" | "keys">): number {
  return liveBytes + historyBytes;
}

export function addSize(sum: NamedSize, { keys, liveBytes, historyBytes }: Omit<NamedSize, "name">): void {
  sum.keys += keys;
  sum.liveBytes += liveBytes;
  sum.historyBytes += historyBytes;
}
