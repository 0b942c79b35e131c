/**
 * A Bloom filter tells which keys a run's file may contain. It tests 6 bits for each key. With the usual size of 10 bits for
 * each key, about 1 % of the lookups for absent keys are false positives.
 *
 * A filter is a bit array of at least one byte. In each byte, the lowest bit comes first. For a key with the hash h, test
 * number i (0 to 5) reads this bit:
 *
 *     step  = h rotated left by 15 bits, with the lowest bit set
 *     probe = (h + i * step) mod 2^32
 *     bit   = floor(probe / 2^32 * number of bits in the filter)
 */
import type { Bytes } from "../../lib/bytes.ts";
import { defaultLayout } from "./table-layout.ts";

const probes = 6;
const twoTo32 = 0x1_0000_0000;

/** Builds a Bloom filter from key hashes. If `bitsPerKey` is 0, the filter matches every key. */
export function buildFilter(hashes: Uint32Array, bitsPerKey = defaultLayout.filterBitsPerKey): Bytes {
  if (bitsPerKey === 0) return Uint8Array.of(0xff);
  const filter = new Uint8Array(Math.max(8, Math.ceil((hashes.length * bitsPerKey) / 8)));
  const bits = filter.length * 8;
  for (const hash of hashes) {
    let probe = hash;
    const step = stepOf(hash);
    for (let count = 0; count < probes; count++) {
      const bit = Math.floor((probe / twoTo32) * bits);
      filter[bit >>> 3]! |= 1 << (bit & 7);
      probe = (probe + step) >>> 0;
    }
  }
  return filter;
}

/** Whether a key with this hash may be in the file. If the answer is false, the file does not contain the key. */
export function mayContain(filter: Bytes, hash: number): boolean {
  const bits = filter.length * 8;
  let probe = hash;
  const step = stepOf(hash);
  for (let count = 0; count < probes; count++) {
    const bit = Math.floor((probe / twoTo32) * bits);
    if ((filter[bit >>> 3]! & (1 << (bit & 7))) === 0) return false;
    probe = (probe + step) >>> 0;
  }
  return true;
}

function stepOf(hash: number): number {
  return ((hash >>> 17) | (hash << 15) | 1) >>> 0;
}
