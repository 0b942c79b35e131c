/** Reads of one key. They ask the layers, newest first, and read values only from the layer that answers. */
import { sqlitePageBytes } from "../../env/tables/tables.ts";
import { type Bytes, copyBetween, emptyBytes } from "../../lib/bytes.ts";
import { hashKey } from "../../lib/key-hash.ts";
import { type StoreRecord, withLifetime } from "../../lib/store-record.ts";
import type { Memtable } from "../memtable/memtable.ts";
import { foldLife, type Generation, type KeyHead, type WholeHead } from "../record.ts";
import type { Run } from "../run/run.ts";
import type { Section } from "../run/section.ts";
import { sectionNames } from "../run/split.ts";
import { ShownRow } from "./shown-row.ts";

/** The memtables and runs of one state, newest first. Without a `stamp`, all writes of a memtable count. */
export interface Layers {
  readonly memory: readonly { readonly memtable: Memtable; readonly stamp?: number }[];
  readonly runs: readonly Run[];
}

/** The version that `find` has found last. */
const row = new ShownRow();

/** Each function returns undefined for a missing key, and ignores versions above `sequence`. */
export function valueIn(layers: Layers, key: Bytes, sequence: number, fillCache: boolean): Bytes | undefined {
  const layer = find(layers, 0, key, sequence, "rows", fillCache);
  return layer === -1 || row.isDeleted ? undefined : keptValue(layer < layers.memory.length);
}

export function recordIn(
  layers: Layers,
  key: Bytes,
  sequence: number,
  fillCache: boolean,
): StoreRecord | undefined {
  const layer = find(layers, 0, key, sequence, "rows", fillCache);
  if (layer === -1 || row.isDeleted) return undefined;
  const value = keptValue(layer < layers.memory.length);
  const record = withLifetime({ value, created: 0, modified: row.modified, count: 0 }, row);
  ({ created: record.created, count: record.count } = wholeLife(layers, layer, key, sequence, fillCache));
  return record;
}

export function headIn(layers: Layers, key: Bytes, sequence: number): KeyHead | undefined {
  return find(layers, 0, key, sequence, "heads", true) === -1 || row.isDeleted ? undefined : foundHead();
}

export function wholeHeadIn(layers: Layers, key: Bytes, sequence: number): WholeHead | undefined {
  const layer = find(layers, 0, key, sequence, "heads", true);
  if (layer === -1 || row.isDeleted) return undefined;
  const head = foundHead();
  const { created, count } = wholeLife(layers, layer, key, sequence, true);
  return Object.assign(head, { created, count });
}

function foundHead(): KeyHead {
  return { modified: row.modified, valueBytes: row.valueBytes, lease: row.lease, expires: row.expires };
}

/** Completes `created` and `count` of the found version with the versions in the layers below `layer`. */
function wholeLife(
  layers: Layers,
  layer: number,
  key: Bytes,
  sequence: number,
  fillCache: boolean,
): Generation {
  let life: Generation = { created: row.created, count: row.count, isComplete: row.isComplete };
  for (let at = layer; !life.isComplete;) {
    at = find(layers, at + 1, key, sequence, "heads", fillCache);
    if (at === -1) break;
    const { created, count, isComplete, isDeleted, modified } = row;
    life = foldLife(life, { created, count, isComplete, isTombstone: isDeleted, sequence: modified });
  }
  return life;
}

/** Points `row` at the first version in the layers from the number `from` on. Returns the number of its layer, or -1. */
function find(
  { memory, runs }: Layers,
  from: number,
  key: Bytes,
  sequence: number,
  reads: "rows" | "heads",
  fillCache: boolean,
): number {
  for (let at = from; at < memory.length; at++) {
    const { memtable, stamp } = memory[at]!;
    const address = memtable.sequenceMin > sequence ? -1 : memtable.find(key, stamp, sequence);
    if (address === -1) continue;
    memtable.memory.readRow(address, row);
    return at;
  }
  const hash = hashKey(key);
  for (let at = Math.max(0, from - memory.length); at < runs.length; at++) {
    const table = runs[at]!.tableOf(key, hash);
    if (table === undefined || table.footer.sequenceMin > sequence) continue;
    const { newest, deleted, older } = reads === "rows" ? table.rows : table.heads;
    const isPast = sequence < table.footer.sequenceMax;
    if (isPast && reads === "rows" && table.hasHugeValues) {
      // A search of the rows would read a value or two in each section that lacks the version.
      const name = sectionNames.find((each) => show(table.heads[each], key, sequence, fillCache));
      if (name === undefined) continue;
      if (!table.heads[name].hasHeads || show(table.rows[name], key, row.modified, fillCache))
        return memory.length + at;
      throw table.damaged("a head has no row");
    }
    const isFound =
      show(newest, key, sequence, fillCache) ||
      (isPast && (show(deleted, key, sequence, fillCache) || show(older, key, sequence, fillCache)));
    if (isFound) return memory.length + at;
  }
  return -1;
}

function show(section: Section, key: Bytes, sequence: number, fillCache: boolean): boolean {
  const pointer = section.find(key, sequence, fillCache);
  if (pointer !== undefined) section.show(pointer, row);
  return pointer !== undefined;
}

/**
 * Returns the found value. It is copied from a memtable or a single page, as these are reused. A larger block is kept as the
 * value, unless most of it is something else.
 */
function keptValue(isInMemtable: boolean): Bytes {
  const { bytes, valueStart, valueEnd, valueBytes } = row;
  if (isInMemtable || valueBytes <= Math.max(sqlitePageBytes, bytes.length / 2))
    return copyBetween(bytes, valueStart, valueEnd);
  row.bytes = emptyBytes;
  return bytes.subarray(valueStart, valueEnd);
}
