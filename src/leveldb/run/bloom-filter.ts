/**
 * A Bloom filter tells which keys a run's file may contain. It tests 6 bits for each key. With the usual size of 10 bits for
 * each key, about 1 % of the lookups for absent keys are false positives. The bits are laid out and chosen as follows:
 *
 *     filter = bits, lowest first in each byte; any length above 0
 *     probe i of a key with hash h is bit (h + i * step) mod 2^32, scaled to the number of bits
 *     step   = h rotated by 15 bits, with the lowest bit set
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
