import { WriteBatch } from "../../../../src/leveldb/embedded/embedded-level-db.ts";

export type Operation = { type: "put"; key: string; value: string } | { type: "del"; key: string };

/**
 * Returns the operations of the write with this number, from 1 on. The key "last" tells the number of the last write. Each
 * write also has a key of its own, so a gap shows. `tag` tells writes of different processes apart.
 */
export function operationsOf(number: number, tag = ""): Operation[] {
  return [
    { type: "put", key: `own ${number}`, value: tag },
    { type: "put", key: `shared ${number % 7}`, value: `${number}`.padEnd((number * 131) % 600, ".") },
    { type: "del", key: `shared ${(number * 3) % 7}` },
    { type: "put", key: "last", value: `${number}` },
  ];
}

export function batchOf(number: number, tag = ""): WriteBatch {
  const batch = new WriteBatch();
  for (const each of operationsOf(number, tag)) {
    if (each.type === "put") batch.put(each.key, each.value);
    else batch.delete(each.key);
  }
  return batch;
}

/** Returns the entries after one write for each tag. */
export function entriesAfter(tags: readonly string[]): [string, string][] {
  const entries = new Map<string, string>();
  for (const each of tags.flatMap((tag, at) => operationsOf(at + 1, tag))) {
    if (each.type === "put") entries.set(each.key, each.value);
    else entries.delete(each.key);
  }
  return [...entries].sort(([one], [other]) => (one < other ? -1 : 1));
}
