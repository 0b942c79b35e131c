/** Increments of a continuous backup. A damaged one must be refused, and a forged one must not crash the reader. */
import { encodeStateChange } from "../../../src/kv/history/change-codec.ts";
import {
  changesOfIncrement,
  decodeIncrement,
  encodeIncrement,
  packBlock,
} from "../../../src/backup/chain/increment.ts";
import type { Prng } from "../../../src/env/prng.ts";
import type { StateChange } from "../../../src/kv/history/state-change.ts";
import { encodeUserRow, keyOfUserRow } from "../../../src/kv/users/user-rows.ts";
import { type Bytes, concatBytes, equalBytes, toUtf8 } from "../../../src/lib/bytes.ts";
import { DecodeError } from "../../../src/lib/codec.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { ensure, type FuzzTarget } from "./fuzzer.ts";
import { mutate, randomOrMutated } from "./mutate.ts";
import { encoded } from "./values.ts";

function randomChanges(prng: Prng, after: number, last: number): StateChange[] {
  const [text, id] = [() => toUtf8(`${prng.u32()}`.repeat(prng.int(0, 3))), "00000000000000a1"];
  const changes: StateChange[] = [];
  for (let revision = after + 1; revision <= last; revision++) {
    const lifetime = { lease: prng.pick([id, undefined]), expires: prng.pick([prng.u32(), undefined]) };
    const record = { value: text(), created: after, modified: revision, count: 2, ...lifetime };
    changes.push(
      { kind: "revision", revision, wallMs: prng.u32() },
      { kind: "put", key: text(), record, ttlMs: prng.pick([0, 5_000]), isPinned: prng.chance(1, 2) },
      { kind: "delete", key: text() },
    );
  }
  const user = { kind: "user", name: "anna", principal: 1, generation: 1, hash: "", roles: ["r"] } as const;
  const rows = [{ key: keyOfUserRow(user), value: encodeUserRow(user) }];
  return [
    ...changes,
    { kind: "forget leases" },
    { kind: "lease", id, ttlMs: 5_000 },
    { kind: "users", rows },
  ];
}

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
