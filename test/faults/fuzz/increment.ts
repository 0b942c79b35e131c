/** Increments of a continuous backup. A corrupt one must be refused, and a forged one must not crash the reader. */

import {
  changesOfIncrement,
  decodeIncrement,
  decodeIncrementParts,
  encodeIncrement,
  type Increment,
  type IncrementHead,
  packBlock,
} from "../../../src/backup/chain/increment.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { type Bytes, concatBytes, equalBytes } from "../../../src/lib/bytes.ts";
import { DecodeError } from "../../../src/lib/codec.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { encodeStateChange } from "../../../src/wire/history/change-codec.ts";
import type { StateChange } from "../../../src/wire/history/state-change.ts";
import { ensure, type FuzzTarget } from "./fuzzer.ts";
import { randomChanges } from "./increment-values.ts";
import { mutate, randomOrMutated } from "./mutate.ts";
import { encoded } from "./values.ts";

function bytesOf(changes: Iterable<StateChange>): Bytes {
  return encoded((writer) => {
    for (const change of changes) encodeStateChange(writer, change);
  });
}

function fileOf(head: IncrementHead, changes: Bytes): Bytes {
  return concatBytes([...encodeIncrement(head, () => [packBlock(changes)]).parts]);
}

/** Reads the file whole and in parts, which must give the same result. */
async function read(file: Bytes, prng: Prng): Promise<Bytes | undefined> {
  const cut = prng.int(0, file.length);
  const parts = {
    async *[Symbol.asyncIterator]() {
      yield* [file.subarray(0, cut), file.subarray(cut)];
    },
  };
  const whole = await changesOf(async () => decodeIncrement(file));
  const inParts = await changesOf(() => decodeIncrementParts(parts));
  ensure(
    whole && inParts ? equalBytes(whole, inParts) : whole === inParts,
    "parts are read like a whole file",
  );
  return whole;
}

/** Returns the changes, encoded again, or undefined if the file is refused with a documented error. */
async function changesOf(decode: () => Promise<Increment>): Promise<Bytes | undefined> {
  try {
    return concatBytes(await Array.fromAsync(changesOfIncrement(await decode()), bytesOf));
  } catch (error) {
    const isNewer = error instanceof KvraftError && ["FORMAT", "LEVEL"].includes(error.code);
    if (isNewer || error instanceof DecodeError) return undefined;
    throw error;
  }
}

export const incrementTarget: FuzzTarget = {
  name: "increment",
  async run(prng: Prng, note) {
    const after = prng.int(1, 100_000);
    const links = {
      chain: "ab".repeat(32),
      previous: "cd".repeat(32),
      number: 2,
      after,
      revision: after + prng.int(0, 4),
    };
    const writer = prng.pick([
      undefined,
      { id: "00000000000000a1", number: prng.u32(), host: "db1 (db1:5001)" },
    ]);
    const head = {
      ...links,
      writer,
      bytesBefore: prng.u32(),
      stamp: 1,
      timeMs: prng.u32(),
      index: 9,
      term: 1,
      level: 7,
      clockMs: prng.u32(),
    };
    const changes = bytesOf(randomChanges(prng, after, head.revision));
    const whole = fileOf(head, changes);
    ensure(equalBytes((await read(whole, prng))!, changes), "an increment is read as it was written");
    const damaged = randomOrMutated(prng, () => whole);
    note(damaged);
    ensure(
      (await read(damaged, prng)) === undefined || equalBytes(damaged, whole),
      "a corrupt increment is refused",
    );
    const content = mutate(prng, whole.subarray(0, -32));
    for (const forged of [
      concatBytes([content, Bun.CryptoHasher.hash("sha256", content)]),
      fileOf(head, mutate(prng, changes)),
    ]) {
      note(forged);
      await read(forged, prng);
    }
  },
};
