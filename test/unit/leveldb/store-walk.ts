/**
 * A random walk over all operations of a store, compared with the model: writes; reads of the present, of snapshots and
 * of the past; iterators that stay open during flushes and merges; and restarts that lose the writes that were not
 * flushed.
 */
import { expect } from "bun:test";
import type { Prng } from "../../../src/env/prng.ts";
import type { StoreOptions, StoreReadOptions, StoreSnapshot } from "../../../src/leveldb/options.ts";
import type { MergingIterator } from "../../../src/leveldb/read/merging-iterator.ts";
import { isKeyBetween, type VersionedRange } from "../../../src/leveldb/retention.ts";
import type { StoreEnv } from "../../../src/leveldb/run/run-directory.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { WriteBatch } from "../../../src/leveldb/write-batch.ts";
import { type Bytes, compareBytes, toUtf8 } from "../../../src/lib/bytes.ts";
import { hashKey } from "../../../src/lib/key-hash.ts";
import type { StoreRecord } from "../../../src/lib/store-record.ts";
import { describeIterator, describeState, StoreModel } from "./store-model.ts";
import { failureOf } from "./text-store.ts";

interface HeldIterator {
  readonly iterator: MergingIterator;
  readonly keys: readonly Bytes[];
  readonly records: readonly StoreRecord[];
  /** The place of the iterator in the model. Outside of the keys the iterator is invalid. */
  place: number;
}

/** A state that is durable or will become durable. */
interface Flushed {
  readonly applied: number;
  /** Number of changes of the model that it includes. */
  readonly length: number;
  /** The oldest sequence number that must be readable. */
  readonly floor: number;
}

/** A read: the part of the model that it must see, and the options for the store. */
interface Reading {
  readonly view: number;
  readonly options: StoreReadOptions | undefined;
}

const heldMax = 5;

export class StoreWalk {
  /** The lines that the store has reported. */
  readonly lines: string[] = [];
  readonly #env: StoreEnv;
  readonly #directory: string;
  readonly #prng: Prng;
  readonly #work: () => Promise<void> | void;
  readonly #autoFlush: boolean;
  readonly #model = new StoreModel();
  readonly #keys: readonly Bytes[];
  /** The keys that can be read in the past; undefined for none. */
  readonly #versioned: VersionedRange | undefined;
  /** The history floor that the walk has set. */
  #raisedFloor = 0;
  readonly #snapshots: { snapshot: StoreSnapshot; view: number; floor: number }[] = [];
  readonly #iterators: HeldIterator[] = [];
  #options: StoreOptions;
  #store: Store;
  /** The durable state, and the sealed states after it, oldest first. */
  #flushed: Flushed[] = [{ applied: 0, length: 0, floor: 0 }];

  /** `work` gives the worker some time. */
  constructor(env: StoreEnv, directory: string, prng: Prng, work: () => Promise<void> | void) {
    this.#env = env;
    this.#directory = directory;
    this.#prng = prng;
    this.#work = work;
    this.#autoFlush = prng.chance(1, 6);
    this.#keys = randomKeys(prng, prng.int(1, 60));
    const [start, end] = [prng.pick(this.#keys), prng.pick(this.#keys)].sort(compareBytes);
    this.#versioned = prng.pick([undefined, { start: new Uint8Array(0) }, { start: start!, end }]);
    this.#options = this.#randomOptions();
    this.#store = Store.open(env, directory, this.#options);
    if (prng.chance(1, 2)) this.#store.splitFiles();
  }

  async run(steps: number): Promise<void> {
    for (let step = 0; step < steps; step++) await this.#step();
    this.#checkAll();
    this.#reopen();
    this.#checkAll();
    this.#store.compactRange();
    this.#checkAll();
    this.#store.close();
  }

  async #step(): Promise<void> {
    const dice = this.#prng.int(1, 1000);
    if (dice <= 250) this.#put();
    else if (dice <= 330) this.#delete();
    else if (dice <= 400) this.#write();
    else if (dice <= 580) this.#read();
    else if (dice <= 610) this.#readPast();
    else if (dice <= 615) this.#raiseFloor();
    else if (dice <= 625) this.#readVersions();
    else if (dice <= 650) this.#takeSnapshot();
    else if (dice <= 680) this.#releaseSnapshot();
    else if (dice <= 720) this.#openIterator();
    else if (dice <= 740) this.#closeIterator();
    else if (dice <= 830) this.#moveIterators();
    else if (dice <= 870) this.#seal();
    else if (dice <= 960) await this.#work();
    else if (dice <= 980) this.#flush();
    else if (dice <= 983) this.#flushOften();
    else if (dice <= 988) this.#compact();
    else if (dice <= 993) this.#store.tolerateGarbage(this.#prng.pick(["low", "low", "usual", "high"]));
    else if (dice <= 997) this.#checkAll();
    else this.#reopen();
  }

  /** Options that may change from one open to the next. */
  #randomOptions(): StoreOptions {
    const { int, pick } = { int: this.#prng.int.bind(this.#prng), pick: this.#prng.pick.bind(this.#prng) };
    return {
      createIfMissing: true,
      autoFlush: this.#autoFlush,
      memtableBytesMax: this.#autoFlush ? pick([500, 5000]) : pick([2000, 1024 * 1024]),
      cacheBytesMax: pick([0, 10_000, 1_000_000]),
      tableBytesMax: pick([50, 300, 5000]),
      runsMax: int(1, 6),
      compression: pick(["none", "prefixes", "zstd"] as const),
      blockBytes: pick([1024, 4096, 4096, 16_384]),
      filterBitsPerKey: pick([0, 1, 10, 10]),
      paranoidChecks: true,
      versioned: this.#versioned,
      report: (line) => this.lines.push(line),
    };
  }

  #put(): void {
    const [key, value, sequence] = [this.#key(), this.#value(), this.#nextSequence()];
    this.#store.put(key, value, sequence);
    this.#model.add(key, sequence, value);
    value.fill(0xee);
  }

  #delete(): void {
    const [key, sequence] = [this.#key(), this.#nextSequence()];
    this.#store.delete(key, sequence);
    this.#model.add(key, sequence, undefined);
  }

  #write(): void {
    const batch = new WriteBatch();
    const sequence = this.#nextSequence();
    for (let count = this.#prng.int(1, 8); count > 0; count--) {
      const key = this.#key();
      const value = this.#prng.chance(2, 3) ? this.#value() : undefined;
      if (value === undefined) batch.delete(key);
      else batch.put(key, value);
      this.#model.add(key, sequence, value);
      value?.fill(0xee);
    }
    this.#store.write(batch, sequence);
  }

  /** Usually the next number, sometimes a larger one, and sometimes the last one again. */
  #nextSequence(): number {
    return this.#store.sequence + this.#prng.pick([0, 1, 1, 1, 1, 7]);
  }

  #read(): void {
    const key = this.#key();
    this.#compare(key, { view: this.#model.length, options: undefined });
    for (const { snapshot, view } of this.#snapshots) this.#compare(key, { view, options: { snapshot } });
  }

  /** Reads at any earlier sequence number. A number that is too old is refused, and all others give the right state. */
  #readPast(): void {
    const held = this.#prng.chance(1, 3) ? this.#anySnapshot() : undefined;
    const present = held?.snapshot.sequence ?? this.#store.sequence;
    const floor = held?.floor ?? this.#floor;
    const from = this.#prng.chance(1, 2) ? Math.min(floor, present) : 0;
    const sequence = this.#prng.int(from, present);
    const options = held === undefined ? { sequence } : { sequence, snapshot: held.snapshot };
    const view = Math.min(held?.view ?? Infinity, this.#model.lengthAt(sequence));
    const isKept = sequence >= floor || sequence === present;
    for (let count = 0; count < 4; count++) {
      const key = this.#key();
      if (sequence === present || (isKept && isKeyBetween(this.#versioned!, key)))
        this.#compare(key, { view, options });
      else
        for (const use of [() => this.#store.get(key, options), () => this.#store.getRecord(key, options)])
          expect(failureOf(use).code).toBe("COMPACTED");
    }
    if (isKept) this.#hold({ view, options });
    else expect(failureOf(() => this.#store.newIterator(options)).code).toBe("COMPACTED");
  }

  #readVersions(): void {
    const held = this.#prng.chance(1, 3) ? this.#anySnapshot() : undefined;
    const options = held && { snapshot: held.snapshot };
    for (const key of this.#keys) {
      const floor = this.#versioned && isKeyBetween(this.#versioned, key) ? this.#floor : Infinity;
      const expected = this.#model.versions(held?.view ?? this.#model.length, key, floor);
      expect([...this.#store.versions(key, options)]).toEqual(expected);
    }
  }

  #raiseFloor(): void {
    const { sequence } = this.#store;
    const floor = this.#prng.pick([sequence, sequence - 3, sequence - 30, sequence + 5]);
    this.#store.raiseHistoryFloor(floor);
    this.#raisedFloor = Math.max(this.#raisedFloor, Math.min(floor, sequence));
    expect(this.#store.historyFloor).toBe(this.#floor);
  }

  #compare(key: Bytes, { view, options }: Reading): void {
    const expected = this.#model.record(view, key);
    expect(this.#store.get(key, options)).toEqual(expected?.value);
    expect(this.#store.getRecord(key, options)).toEqual(expected);
  }

  #takeSnapshot(): void {
    if (this.#snapshots.length === heldMax) return;
    const snapshot = this.#store.getSnapshot();
    expect(snapshot.sequence).toBe(this.#store.sequence);
    this.#snapshots.push({ snapshot, view: this.#model.length, floor: this.#floor });
  }

  #releaseSnapshot(): void {
    if (this.#snapshots.length === 0) return;
    const [held] = this.#snapshots.splice(this.#prng.int(0, this.#snapshots.length - 1), 1);
    this.#store.releaseSnapshot(held!.snapshot);
  }

  #anySnapshot(): { snapshot: StoreSnapshot; view: number; floor: number } | undefined {
    return this.#snapshots.length === 0 ? undefined : this.#prng.pick(this.#snapshots);
  }

  #openIterator(): void {
    const held = this.#prng.chance(1, 3) ? this.#anySnapshot() : undefined;
    if (held === undefined) this.#hold({ view: this.#model.length, options: undefined });
    else this.#hold({ view: held.view, options: { snapshot: held.snapshot } });
  }

  #hold({ view, options }: Reading): void {
    if (this.#iterators.length === heldMax) return;
    const iterator = this.#store.newIterator(options);
    const present = options?.snapshot?.sequence ?? this.#store.sequence;
    const isPast = options?.sequence !== undefined && options.sequence < present;
    const state = this.#model.state(view).filter(([key]) => !isPast || isKeyBetween(this.#versioned!, key));
    expect(iterator.valid()).toBe(false);
    const keys = state.map(([key]) => key);
    const records = state.map(([, record]) => record);
    this.#iterators.push({ iterator, keys, records, place: -1 });
  }

  #closeIterator(): void {
    if (this.#iterators.length === 0) return;
    const [held] = this.#iterators.splice(this.#prng.int(0, this.#iterators.length - 1), 1);
    held!.iterator.close();
  }

  #moveIterators(): void {
    for (const held of this.#iterators)
      for (let moves = this.#prng.int(1, 4); moves > 0; moves--) this.#move(held);
  }

  #move(held: HeldIterator): void {
    const { iterator, keys } = held;
    const dice = iterator.valid() ? this.#prng.int(1, 12) : this.#prng.int(1, 3);
    if (dice === 1) {
      iterator.seekToFirst();
      held.place = 0;
    } else if (dice === 2) {
      iterator.seekToLast();
      held.place = keys.length - 1;
    } else if (dice === 3) {
      const target = this.#key();
      iterator.seek(target);
      held.place = keys.findIndex((key) => compareBytes(key, target) >= 0);
    } else if (dice <= 8) {
      iterator.next();
      held.place++;
    } else {
      iterator.prev();
      held.place--;
    }
    const key = keys[held.place];
    expect(iterator.valid()).toBe(key !== undefined);
    if (key === undefined) return;
    expect(iterator.key()).toEqual(key);
    expect(iterator.record()).toEqual(held.records[held.place]!);
    expect(iterator.value()).toEqual(held.records[held.place]!.value);
  }

  #flush(): void {
    const applied = { index: this.#flushed.at(-1)!.applied + this.#prng.int(0, 2), term: 1 };
    this.#store.flush(applied);
    expect(this.#store.applied).toEqual(applied);
    expect(this.#store.isSealed).toBe(false);
    this.#flushed = [this.#present(applied.index)];
  }

  #seal(): void {
    if (this.#autoFlush || !this.#store.canSeal) return;
    const index = this.#flushed.at(-1)!.applied + this.#prng.int(1, 2);
    this.#flushed.push(this.#present(index));
    this.#store.seal({ index, term: 1 });
  }

  /** Creates many small runs, so that they are merged beside a large merge. */
  #flushOften(): void {
    for (let count = 0; count < 9; count++) {
      this.#put();
      this.#flush();
    }
  }

  #compact(): void {
    if (this.#prng.chance(1, 3)) return this.#store.beginDefragment();
    const [begin, end] = [this.#key(), this.#key()].sort(compareBytes);
    this.#store[this.#prng.pick(["compactRange", "beginCompactRange"] as const)](
      this.#prng.pick([begin, begin, undefined]),
      this.#prng.pick([end, end, undefined]),
    );
  }

  #present(applied: number): Flushed {
    return { applied, length: this.#model.length, floor: this.#floor };
  }

  /** The oldest sequence number that can be read. */
  get #floor(): number {
    return this.#versioned === undefined ? this.#store.sequence : this.#raisedFloor;
  }

  /** The writes that were not flushed are lost, as after a crash, and so is unfinished work. */
  #reopen(): void {
    const known = this.#store.applied.index;
    const floor = this.#floor;
    this.#store.close();
    this.#snapshots.length = 0;
    this.#iterators.length = 0;
    this.#options = this.#randomOptions();
    this.#store = Store.open(this.#env, this.#directory, this.#options);
    if (this.#prng.chance(1, 2)) this.#store.splitFiles();
    const applied = this.#store.applied.index;
    expect(applied).toBeGreaterThanOrEqual(known);
    const found = this.#flushed.find((flushed) => flushed.applied === applied);
    expect(found, "what is there is what a flush has stored").toBeDefined();
    this.#flushed = [this.#autoFlush ? { applied, length: this.#model.length, floor } : found!];
    this.#model.truncate(this.#flushed[0]!.length);
    this.#raisedFloor = this.#flushed[0]!.floor;
    expect(this.#store.sequence).toBe(this.#model.sequence());
  }

  #checkAll(): void {
    for (const key of this.#keys) this.#compare(key, { view: this.#model.length, options: undefined });
    expect(describeIterator(this.#store.newIterator())).toBe(describeState(this.#model));
    for (const { snapshot, view } of this.#snapshots)
      expect(describeIterator(this.#store.newIterator({ snapshot }))).toBe(describeState(this.#model, view));
  }

  #key(): Bytes {
    return this.#prng.pick(this.#keys);
  }

  /** Small values, and some that fill blocks or chunks of a memtable. */
  #value(): Bytes {
    const length = this.#prng.chance(1, 300) ? 200_000 : this.#prng.pick([0, 1, 10, 10, 300, 300, 3000]);
    return new Uint8Array(length).fill(this.#prng.int(0, 255));
  }
}

/**
 * Short keys of a few special bytes, so that many are prefixes or neighbours of each other. Sometimes longer keys that
 * a store samples, so that it can estimate its garbage and merges a part of its runs.
 */
function randomKeys(prng: Prng, count: number): Bytes[] {
  const isSampled = prng.chance(1, 2);
  const keys = [new Uint8Array(0), toUtf8("a longer key than the others")];
  while (keys.length < count + 2) {
    const length = isSampled ? prng.int(3, 6) : prng.int(1, 3);
    const key = Uint8Array.from({ length }, () => prng.pick([0, 1, 0x7f, 0x80, 0xc3, 0xff]));
    if (!isSampled || (hashKey(key) & 0xff) === 0) keys.push(key);
  }
  return keys;
}
