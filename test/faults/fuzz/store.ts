/**
 * A corrupt MANIFEST and corrupt runs of a store, on a memory disk and in real SQLite files, at rest and during merges.
 * Every answer must be correct or refused. The store can do this because each block names its place.
 */

import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BunDisk } from "../../../src/env/disk/bun-disk.ts";
import type { Disk } from "../../../src/env/disk/disk.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { SqliteTables } from "../../../src/env/tables/sqlite-tables.ts";
import type { Tables } from "../../../src/env/tables/tables.ts";
import type { Applied } from "../../../src/leveldb/manifest.ts";
import type { StoreOptions } from "../../../src/leveldb/options.ts";
import { repairStore } from "../../../src/leveldb/repair/repair-store.ts";
import { holdsRun } from "../../../src/leveldb/run/own-runs.ts";
import type { StoreEnv } from "../../../src/leveldb/run/run-directory.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { type Bytes, compareBytes, equalBytes, toHex } from "../../../src/lib/bytes.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { MemoryDisk } from "../../support/simulated/memory-disk.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import { MemoryWorkers } from "../../support/simulated/memory-workers.ts";
import { damage, type Files } from "./file-damage.ts";
import { ensure, ensureEqual, type FuzzTarget, withinMemory } from "./fuzzer.ts";
import { randomBytes } from "./mutate.ts";
import { scratchDirectory } from "./scratch.ts";

/** The place of a store: it can be filled with files, and its files can be read. */
interface Place {
  readonly env: StoreEnv & { readonly workers: MemoryWorkers };
  readonly directory: string;
  files(): Map<string, Bytes>;
  remove(): void;
}

/** All values that were written for each key, with the newest one last. Undefined stands for a deletion. */
type History = Map<string, { readonly key: Bytes; readonly values: (Bytes | undefined)[] }>;

interface Written {
  readonly history: History;
  /** The last applied entry, from MANIFEST. */
  readonly applied: Applied;
  readonly sequence: number;
}

/** Makes the environment of a store. Its worker runs when the store waits for it. */
function envOf(disk: Disk, tables: Tables): Place["env"] {
  return { disk, tables, workers: new MemoryWorkers({ disk, tables }) };
}

function memoryPlace(files: Files): Place {
  const disk = new MemoryDisk();
  const directory = "store";
  disk.createFolder(directory);
  for (const [name, bytes] of files) disk.open(`${directory}/${name}`, "create").write(0, bytes);
  return {
    env: envOf(disk, new MemoryTables(disk)),
    directory,
    files: () =>
      new Map(
        disk
          .list(directory)
          .filter((name) => name !== "LOCK")
          .map((name) => [name, disk.read(`${directory}/${name}`) ?? new Uint8Array(0)]),
      ),
    remove: () => {},
  };
}

let placeCount = 0;

function realPlace(files: Files): Place {
  const directory = join(scratchDirectory(), String(placeCount++));
  mkdirSync(directory);
  for (const [name, bytes] of files) writeFileSync(join(directory, name), bytes);
  return {
    env: envOf(new BunDisk(), new SqliteTables()),
    directory,
    files: () =>
      new Map(
        readdirSync(directory)
          .filter((name) => !name.startsWith("LOCK"))
          .map((name) => [name, new Uint8Array(readFileSync(join(directory, name)))]),
      ),
    remove: () => rmSync(directory, { recursive: true, force: true }),
  };
}

/** Writes a store with a few runs and closes it, sometimes during a merge. Returns the written values. */
function writeStore(prng: Prng, place: Place): Written {
  const history: History = new Map();
  const keys = Array.from({ length: prng.int(1, 30) }, (_, at) =>
    Uint8Array.of(at, ...randomBytes(prng, prng.pick([0, 3, 200]))),
  );
  const store = Store.open(place.env, place.directory, {
    createIfMissing: true,
    runsMax: prng.int(2, 6),
    compression: prng.pick(["none", "zstd"] as const),
    tableBytesMax: prng.pick([400, 3000, 1 << 20]),
  });
  const valueBytes = prng.pick([1, 40, 700]);
  for (let flushes = prng.int(1, prng.pick([5, 5, 11])), index = 1; flushes > 0; flushes--, index++) {
    for (let writes = prng.int(1, 30); writes > 0; writes--) {
      const key = prng.pick(keys);
      const known = history.get(toHex(key)) ?? { key, values: [] };
      history.set(toHex(key), known);
      // All values have the same length, so that many runs have the same size. Each value is unique.
      const value = prng.chance(1, 8) ? undefined : bytesOf(prng, valueBytes);
      known.values.push(value);
      if (value === undefined) store.delete(key);
      else store.put(key, value);
    }
    store.flush({ index, term: 1 });
    for (let steps = prng.pick([0, 0, 1, 4, 15]); steps > 0; steps--) place.env.workers.step();
  }
  const { applied, sequence } = store;
  store.close();
  return { history, applied, sequence };
}

/** Opens a corrupt store, reads every key, and merges all runs at the end. */
function readStore(place: Place, { history, applied, sequence }: Written): void {
  const store = Store.open(place.env, place.directory, { runsMax: 1, tableBytesMax: 3000 });
  try {
    ensureEqual(store.applied, applied, "a store knows up to where the log is applied");
    ensure(store.sequence === sequence, "a store knows its last sequence number");
    for (const known of history.values()) {
      judge(known.key, store.get(known.key), history);
      judge(known.key, store.getRecord(known.key)?.value, history);
    }
    scan(store, history);
    const key = Uint8Array.of(255);
    store.put(key, key);
    store.flush({ index: 1000, term: 1 });
    ensureEqual(store.get(key), key, "a store takes a new key");
    const more = new Map(history).set(toHex(key), { key, values: [key] });
    scan(store, more);
    store.compactRange();
    scan(store, more);
  } finally {
    store.close();
  }
}

/** Scans the store in both directions. The keys must be in order, and the values must be correct. */
function scan(store: Store, history: History): void {
  const seen: string[] = [];
  const iterator = store.newIterator();
  for (iterator.seekToFirst(); iterator.valid(); iterator.next()) {
    judge(iterator.key(), iterator.value(), history);
    seen.push(toHex(iterator.key()));
    ensure(seen.length <= history.size, "a scan ends");
  }
  const backwards: string[] = [];
  for (iterator.seekToLast(); iterator.valid(); iterator.prev()) {
    judge(iterator.key(), iterator.value(), history);
    backwards.push(toHex(iterator.key()));
    ensure(backwards.length <= history.size, "a scan backwards ends");
  }
  iterator.close();
  const live = [...history].filter(([, { values }]) => values.at(-1) !== undefined).map(([key]) => key);
  ensureEqual(seen, live.toSorted(), "a scan yields the keys that are there");
  ensureEqual(backwards, live.toSorted().toReversed(), "a scan backwards yields the keys that are there");
}

function judge(key: Bytes, found: Bytes | undefined, history: History): void {
  const values = history.get(toHex(key))?.values;
  ensure(values !== undefined, `the key ${toHex(key)} was written`);
  ensure(Bun.deepEquals(values.at(-1), found), `the key ${toHex(key)} has the value that was written last`);
}

/** After a repair the store has no corruption, no old bytes are gone, and only the reported keys have changed. */
function checkRepair(place: Place, { history }: Written, story: string): void {
  const before = place.files();
  // A file without any block may belong to another program.
  if (!before.has("MANIFEST") && !holdsRun(place.env, place.directory)) return place.remove();
  const report = repairStore(place.env, place.directory);
  const after = [...place.files().values()];
  for (const [name, bytes] of before)
    ensure(
      name === "MANIFEST.new" || after.some((each) => equalBytes(each, bytes)),
      `a repair keeps ${name} (${story})`,
    );
  const lost = report.damagedFiles.flatMap(({ lostKeys }) => lostKeys);
  const store = Store.open(place.env, place.directory, { acceptsRepaired: true, paranoidChecks: true });
  store.compactRange();
  for (const { key, values } of history.values()) {
    const isAffected = lost.some(
      ({ first = key, last = key }) => compareBytes(first, key) <= 0 && compareBytes(key, last) <= 0,
    );
    const allowed = isAffected || report.isManifestLost ? [undefined, ...values] : values.slice(-1);
    const found = store.get(key);
    ensure(
      allowed.some((value) => Bun.deepEquals(value, found)),
      `the key ${toHex(key)} is as the report says (${story})`,
    );
  }
  store.close();
  place.remove();
}

const codes = ["CORRUPTION", "FORMAT", "NOT_FOUND"];

function runCase(prng: Prng, makePlace: (files: Files) => Place, rounds: number): void {
  const whole = makePlace(new Map());
  const written = writeStore(prng, whole);
  const pristine = whole.files();
  for (let round = 0; round < rounds; round++) {
    const { files, story } = damage(prng, pristine, () => copyName(prng));
    if (round % 2 === 0) checkRepair(makePlace(files), written, story);
    const place = makePlace(files);
    const isRefused = refusalOf(story, () => Store.open(place.env, place.directory, quiet).close());
    if (isRefused) {
      ensureEqual(place.files(), files, `a store that is refused is left as it is (${story})`);
      place.remove();
      continue;
    }
    const bytes = [...files.values()].reduce((sum, content) => sum + content.length, 0);
    refusalOf(story, () =>
      withinMemory(bytes + written.history.size * 64 * 1024, () => readStore(place, written)),
    );
    place.remove();
  }
  whole.remove();
}

const quiet: StoreOptions = { runsMax: 100 };

/** Returns whether `run` was refused. The error must have one of the documented codes of the store. */
function refusalOf(story: string, run: () => void): boolean {
  try {
    run();
    return false;
  } catch (error) {
    if (error instanceof KvraftError) {
      ensure(codes.includes(error.code), `a store is refused as ${error.code}: ${error.message} (${story})`);
      return true;
    }
    if (error instanceof Error) error.message += ` (${story})`;
    throw error;
  }
}

function copyName(prng: Prng): string {
  return prng.pick(["MANIFEST.new", "MANIFEST.bak", `00000${prng.int(0, 9)}.run`]);
}

/** Corrupt stores on a memory disk. */
export const storeTarget: FuzzTarget = {
  name: "store",
  run: (prng) => runCase(prng, memoryPlace, 6),
};

/** Corrupt stores on the real disk. */
export const sqliteTarget: FuzzTarget = {
  name: "sqlite",
  run: (prng) => runCase(prng, realPlace, 2),
};

function bytesOf(prng: Prng, length: number): Bytes {
  return new Uint8Array(length).map(() => prng.int(0, 31));
}
