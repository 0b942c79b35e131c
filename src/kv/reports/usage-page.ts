/**
 * The space that keys take is measured in pages. Each page says where the next begins, so a server keeps nothing between
 * them.
 *
 *     request := prefix bytes, depth varint, [place]
 *     page    := diskBytes varint, count varint, count * size, count varint, count * size, [place]
 *     size    := name bytes, keys varint, liveBytes varint, historyBytes varint
 *     place   := size, below varint
 */
import type { Bytes } from "../../lib/bytes.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";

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

/** A key whose versions from the revision `below` on are measured, and are in no page yet. */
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
  /** The sums of neighbouring keys that have the same folder, in the order of the keys. Its last byte is its separator. */
  readonly folders: readonly NamedSize[];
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

export function encodeUsageRequest(writer: ByteWriter, { prefix, depth, place }: UsageRequest): void {
  writer.bytes(prefix);
  writer.varint(depth);
  encodePlace(writer, place);
}

export function decodeUsageRequest(reader: ByteReader): UsageRequest {
  const [prefix, depth] = [reader.copiedBytes(), reader.varint()];
  if (depth > usageDepthMax)
    throw new DecodeError(`the depth is ${depth}, and the limit is ${usageDepthMax}`);
  return { prefix, depth, place: decodePlace(reader) };
}

export function encodeUsagePage(writer: ByteWriter, { diskBytes, folders, largest, next }: UsagePage): void {
  writer.varint(diskBytes);
  for (const sizes of [folders, largest]) {
    writer.varint(sizes.length);
    for (const size of sizes) encodeSize(writer, size);
  }
  encodePlace(writer, next);
}

export function decodeUsagePage(reader: ByteReader): UsagePage {
  const list = (): NamedSize[] => {
    const sizes: NamedSize[] = [];
    for (let left = reader.varint(); left > 0; left--) sizes.push(decodeSize(reader));
    return sizes;
  };
  return { diskBytes: reader.varint(), folders: list(), largest: list(), next: decodePlace(reader) };
}

function encodeSize(writer: ByteWriter, { name, keys, liveBytes, historyBytes }: NamedSize): void {
  writer.bytes(name);
  writer.varint(keys);
  writer.varint(liveBytes);
  writer.varint(historyBytes);
}

function decodeSize(reader: ByteReader): NamedSize {
  return {
    name: reader.copiedBytes(),
    keys: reader.varint(),
    liveBytes: reader.varint(),
    historyBytes: reader.varint(),
  };
}

function encodePlace(writer: ByteWriter, place: UsagePlace | undefined): void {
  if (place === undefined) return;
  encodeSize(writer, place);
  writer.varint(place.below);
}

function decodePlace(reader: ByteReader): UsagePlace | undefined {
  if (reader.remaining === 0) return undefined;
  const place = { ...decodeSize(reader), below: reader.varint() };
  reader.end();
  // The sums that begin with these numbers must still fit a varint.
  if (place.keys > 1 || spaceOf(place) > 2 ** 50) throw new DecodeError("no key has the size of this place");
  return place;
}
