/**
 * Estimates how much of a store is garbage: old versions and deletions that a merge would remove.
 *
 * The footer of each file lists one key in 256, chosen by the hash of the key, with the size of its newest version.
 * These keys are the samples. If several files list the same key, the version in the newest file is live, and those in
 * older files are garbage. With n samples, the estimate is wrong by about 1 / sqrt(n). Example: 3 % for 1000 samples,
 * which stand for 256,000 keys.
 */
import type { ByteReader, ByteWriter } from "../../lib/codec.ts";

const sampleMask = 0xff;

/**
 * A sample of a file's keys, as parallel arrays in key order: each key's hash, and the size of its newest version in
 * bytes (0 for a tombstone).
 */
export interface KeySample {
  readonly hashes: readonly number[];
  readonly bytes: readonly number[];
}

/** The sampled keys of a file, and the lowest and the highest sequence number of its rows. */
export interface FileSample extends KeySample {
  readonly sequenceMin: number;
  readonly sequenceMax: number;
}

export class KeySampler {
  readonly #hashes: number[] = [];
  readonly #bytes: number[] = [];

  add(hash: number, bytes: number): void {
    if ((hash & sampleMask) !== 0) return;
    this.#hashes.push(hash);
    this.#bytes.push(bytes);
  }

  take(): KeySample {
    return { hashes: this.#hashes, bytes: this.#bytes };
  }
}

export function encodeSample(writer: ByteWriter, { hashes, bytes }: KeySample): void {
  writer.varint(hashes.length);
  for (const [at, hash] of hashes.entries()) {
    writer.u32(hash);
    writer.varint(bytes[at]!);
  }
}

/**
 * Decodes a `KeySample`: the hashes of a file's sampled keys, and the size of each key's newest version. Throws DecodeError
 * if the bytes end too early or contain an invalid number.
 */
export function decodeSample(reader: ByteReader): KeySample {
  const hashes: number[] = [];
  const bytes: number[] = [];
  for (let count = reader.varint(); count > 0; count--) {
    hashes.push(reader.u32());
    bytes.push(reader.varint());
  }
  return { hashes, bytes };
}

/**
 * Estimates how much of the data in the files is garbage: tombstones and overwritten versions that no read needs any more.
 * `historyFloor` is the oldest readable sequence number. A file's sample has only the newest version of each key, so older
 * versions in the same file are not counted.
 *
 * Returns `parts`, each file's garbage as a fraction (0 to 1) of the bytes of all files, and `samples`, the number of
 * distinct keys examined.
 */
export function estimateGarbage(
  newestFirst: Iterable<FileSample>,
  historyFloor: number,
): { parts: number[]; samples: number } {
  /**
   * For each key hash, the chance (0 to 1) that the history floor has reached the version that the loop saw last. The loop
   * visits the files from newest to oldest.
   */
  const newer = new Map<number, number>();
  const garbageOfFiles: number[] = [];
  let total = 0;
  for (const file of newestFirst) {
    const passed = passedPart(file, historyFloor);
    let garbage = 0;
    for (let at = 0; at < file.hashes.length; at++) {
      const hash = file.hashes[at]!;
      const size = file.bytes[at]!;
      const hidden = newer.get(hash) ?? 0;
      const isOldTombstone = size === 0 && file.sequenceMax <= historyFloor;
      // `passed` assumes that rows are spread evenly, but a range deletion gives all its tombstones one sequence number.
      // Assuming that the floor has reached them costs at most one early merge. After that merge, only `aging.ts`
      // counts the deleted values, and it may need a higher floor to do so.
      newer.set(hash, size === 0 ? Math.ceil(passed) : passed);
      total += Math.max(size, tombstoneBytes);
      garbage += isOldTombstone ? tombstoneBytes : Math.max(size, tombstoneBytes) * hidden;
    }
    garbageOfFiles.push(garbage);
  }
  return { parts: garbageOfFiles.map((garbage) => garbage / Math.max(total, 1)), samples: newer.size };
}

/** Estimates the fraction (0 to 1) of a file's rows whose sequence number is at most `historyFloor`. */
export function passedPart({ sequenceMin, sequenceMax }: FileSample, historyFloor: number): number {
  if (historyFloor >= sequenceMax) return 1;
  if (historyFloor < sequenceMin) return 0;
  return (historyFloor + 1 - sequenceMin) / (sequenceMax + 1 - sequenceMin);
}

/** The approximate size of a tombstone (a deletion) in bytes. */
const tombstoneBytes = 24;
