/** Increments of a continuous backup. A damaged one must be refused, and a forged one must not crash the reader. */

import {
  changesOfIncrement,
  decodeIncrement,
  encodeIncrement,
  packBlock,
} from "../../../src/backup/chain/increment.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { encodeStateChange } from "../../../src/kv/history/change-codec.ts";
import type { StateChange } from "../../../src/kv/history/state-change.ts";
import { type Bytes, concatBytes, equalBytes } from "../../../src/lib/bytes.ts";
import { DecodeError } from "../../../src/lib/codec.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { ensure, type FuzzTarget } from "./fuzzer.ts";
import { randomChanges } from "./increment-values.ts";
import { mutate, randomOrMutated } from "./mutate.ts";
import { encoded } from "./values.ts";

function bytesOf(changes: Iterable<StateChange>): Bytes {
  return encoded((writer) => {
    for (const change of changes) encodeStateChange(writer, change);
  });
}

/** Returns the changes, encoded again, or undefined if the file is refused with a documented error. */
function read(file: Bytes): Bytes | undefined {
  try {
    return bytesOf(changesOfIncrement(decodeIncrement(file)));
  } catch (error) {
    const isNewer = error instanceof KvraftError && ["FORMAT", "LEVEL"].includes(error.code);
    if (isNewer || error instanceof DecodeError) return undefined;
    throw error;
  }
}

export const incrementTarget: FuzzTarget = {
  name: "increment",
  run(prng: Prng, note) {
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
    const whole = encodeIncrement(head, [packBlock(changes)]).bytes;
    ensure(equalBytes(read(whole)!, changes), "an increment is read as it was written");
    const damaged = randomOrMutated(prng, () => whole);
    note(damaged);
    ensure(read(damaged) === undefined || equalBytes(damaged, whole), "a damaged increment is refused");
    const content = mutate(prng, whole.subarray(0, -32));
    for (const forged of [
      concatBytes([content, Bun.CryptoHasher.hash("sha256", content)]),
      encodeIncrement(head, [packBlock(mutate(prng, changes))]).bytes,
    ]) {
      note(forged);
      read(forged);
    }
  },
};
