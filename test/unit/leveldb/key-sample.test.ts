import { expect, test } from "bun:test";
import {
  decodeSample,
  encodeSample,
  estimateGarbage,
  type FileSample,
  KeySampler,
} from "../../../src/leveldb/run/key-sample.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../../../src/lib/codec.ts";
import { hashKey } from "../../../src/lib/key-hash.ts";

/** A sample of the keys from `from` up to `to`, each with this size; 0 means a tombstone. */
function sampleOf(from: number, to: number, bytes: number): ReturnType<KeySampler["take"]> {
  const sampler = new KeySampler();
  for (let place = from; place < to; place++) sampler.add(hashKey(toUtf8(`key${place}`)), bytes);
  return sampler.take();
}

test("one key in 256 is sampled, and the same keys in every file", () => {
  const sample = sampleOf(0, 100_000, 100);
  expect(sample.hashes.length).toBeGreaterThan(300);
  expect(sample.hashes.length).toBeLessThan(480);
  expect(sampleOf(0, 100_000, 7).hashes).toEqual(sample.hashes);
});

test("a sample is the same after encoding and decoding, and a cut sample is a DecodeError", () => {
  for (const sample of [sampleOf(0, 0, 1), sampleOf(0, 3000, 100_000), sampleOf(0, 3000, 0)]) {
    const writer = new ByteWriter();
    encodeSample(writer, sample);
    const bytes = writer.take();
    expect(decodeSample(new ByteReader(bytes))).toEqual(sample);
    for (let length = 0; length < bytes.length; length++)
      expect(() => decodeSample(new ByteReader(bytes.slice(0, length)))).toThrow(DecodeError);
  }
});

function fileOf(from: number, to: number, bytes: number, sequenceMin = 1, sequenceMax = 1): FileSample {
  return { ...sampleOf(from, to, bytes), sequenceMin, sequenceMax };
}

test("if several runs have a key, its newest version is alive and the others are garbage", () => {
  const keys = 200_000;
  const [old, fresh] = [fileOf(0, keys, 100), fileOf(0, keys / 2, 60)];
  const expected = ((keys / 2) * 100) / ((keys / 2) * 60 + keys * 100);
  expect(estimateGarbage([fresh, old], Infinity).parts).toEqual([0, expect.closeTo(expected, 1)]);
  expect(estimateGarbage([old, fresh], Infinity).parts).toEqual([
    0,
    expect.closeTo((60 * expected) / 100, 1),
  ]);
});

test("a version is alive until the history floor has reached the version that hides it", () => {
  const [old, fresh] = [fileOf(0, 50_000, 100, 1, 10), fileOf(0, 50_000, 100, 11, 20)];
  const partAt = (floor: number) => estimateGarbage([fresh, old], floor).parts[1];
  expect([partAt(1), partAt(10), partAt(15), partAt(20), partAt(90)]).toEqual([0, 0, 0.25, 0.5, 0.5]);
});

test("a tombstone is garbage when the history floor has reached it", () => {
  const [old, deleted] = [fileOf(0, 50_000, 100, 1, 1), fileOf(0, 50_000, 0, 2, 2)];
  const parts = [expect.closeTo(24 / 124, 6), expect.closeTo(100 / 124, 6)];
  expect(estimateGarbage([deleted, old], 2)).toEqual({ parts, samples: old.hashes.length });
  expect(estimateGarbage([deleted, old], 1).parts).toEqual([0, 0]);
  expect(estimateGarbage([], 0)).toEqual({ parts: [], samples: 0 });
});

test("a deleted version is garbage as soon as the history floor reaches the file of its tombstone", () => {
  const [old, deleted] = [fileOf(0, 50_000, 100, 1, 10), fileOf(0, 50_000, 0, 11, 1000)];
  const partAt = (floor: number) => estimateGarbage([deleted, old], floor).parts[1];
  expect([partAt(10), partAt(11)]).toEqual([0, expect.closeTo(100 / 124, 6)]);
});
