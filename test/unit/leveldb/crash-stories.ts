/**
 * Fixed stories for the crash tests. The disk records its state before each step, with the flushes that were known to
 * be durable then.
 */
import { expect } from "bun:test";
import { type Manifest, readManifest } from "../../../src/leveldb/manifest.ts";
import type { StoreOptions } from "../../../src/leveldb/options.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { hashKey } from "../../../src/lib/key-hash.ts";
import { MemoryDisk } from "../../support/simulated/memory-disk.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import { MemoryWorkers } from "../../support/simulated/memory-workers.ts";
import { describeIterator, describeState, StoreModel } from "./store-model.ts";

export const directory = "data/store";

/** A moment at which the machine may lose power. */
export interface Moment {
  readonly disk: MemoryDisk;
  readonly wasOpened: boolean;
  /** The last flush that was known to be durable. */
  readonly applied: number;
}

export interface Story {
  readonly name: string;
  readonly rounds: number;
  readonly options: StoreOptions;
  writes(round: number): readonly Write[];
  play(stage: Stage): void;
}

interface Write {
  readonly key: string;
  /** Undefined means a deletion. */
  readonly value: string | undefined;
}

/** Round n has the applied entry n, and its writes have the sequence numbers 2n - 1 and 2n. */
export function lastSequenceOf(round: number): number {
  return 2 * round;
}

/**
 * Before round n, a story raises the history floor to this sequence number. The first rounds leave so much garbage that
 * a large merge begins.
 */
export function floorOf(round: number): number {
  return round <= 5 ? Math.max(0, lastSequenceOf(round) - 2) : Math.max(8, lastSequenceOf(round) - 5);
}

/** Returns the model of a story after all its rounds. */
export function modelOf(story: Story): StoreModel {
  const model = new StoreModel();
  for (let round = 1; round <= story.rounds; round++)
    eachWrite(story, round, ({ key, value }, sequence) =>
      model.add(toUtf8(key), sequence, value === undefined ? undefined : toUtf8(value)),
    );
  return model;
}

function eachWrite(story: Story, round: number, write: (write: Write, sequence: number) => void): void {
  const writes = story.writes(round);
  for (const [at, one] of writes.entries()) write(one, 2 * round - (at < writes.length >> 1 ? 1 : 0));
}

/** A store on a disk. Its worker works only when the story tells it to. */
export function openStore(story: Story, disk: MemoryDisk, createIfMissing: boolean): OpenStore {
  const env = { disk, tables: new MemoryTables(disk) };
  const workers = new MemoryWorkers(env);
  const store = Store.open({ ...env, workers }, directory, { ...story.options, createIfMissing });
  return { store, workers };
}

export interface OpenStore {
  readonly store: Store;
  readonly workers: MemoryWorkers;
}

/** Plays a story on a disk, with a store and its model. */
export class Stage {
  readonly disk = new MemoryDisk();
  readonly moments: Moment[] = [];
  /** Every MANIFEST so far. */
  readonly manifests: Manifest[] = [];
  readonly #story: Story;
  readonly #model = new StoreModel();
  #open: OpenStore | undefined;
  #isManifestNext = false;
  /** Open readers, with the state that each must see. */
  #readers: { check: () => void; release: () => void }[] = [];

  constructor(story: Story) {
    this.#story = story;
    this.disk.beforeStep = (action) => {
      this.#note();
      this.#isManifestNext = action === "rename";
    };
  }

  get store(): Store {
    return this.#open!.store;
  }

  open(): void {
    this.#open = openStore(this.#story, this.disk, this.#open === undefined);
  }

  reopen(): void {
    this.#readers = [];
    this.store.close();
    this.open();
  }

  write(round: number): void {
    this.store.raiseHistoryFloor(floorOf(round));
    eachWrite(this.#story, round, ({ key, value }, sequence) => {
      if (value === undefined) this.store.delete(toUtf8(key), sequence);
      else this.store.put(toUtf8(key), toUtf8(value), sequence);
      this.#model.add(toUtf8(key), sequence, value === undefined ? undefined : toUtf8(value));
    });
  }

  seal(round: number): void {
    this.store.seal({ index: round, term: 1 });
  }

  flush(round: number): void {
    this.store.flush({ index: round, term: 1 });
  }

  /** Does one slice of work, and then checks every reader. Returns whether there was work. */
  step(): boolean {
    const isBusy = this.#open!.workers.step();
    this.check();
    return isBusy;
  }

  settle(): void {
    while (this.step());
  }

  /** Works until the condition is true. Throws if the worker has nothing more to do before. */
  stepUntil(condition: () => boolean): void {
    while (!condition()) if (!this.step() && !condition()) throw new Error("the worker has stopped before");
  }

  check(): void {
    expect(describeIterator(this.store.newIterator())).toBe(describeState(this.#model));
    for (const reader of this.#readers) reader.check();
  }

  /** Opens a snapshot and an iterator in the middle of the keys, and keeps both. */
  hold(): void {
    const { store } = this;
    const view = this.#model.length;
    const snapshot = store.getSnapshot();
    const iterator = store.newIterator();
    const keys = this.#model.state(view).map(([key]) => key);
    let place = keys.length >> 1;
    if (keys.length > 0) iterator.seek(keys[place]!);
    this.#readers.push({
      check: () => {
        expect(describeIterator(store.newIterator({ snapshot }))).toBe(describeState(this.#model, view));
        if (keys.length === 0) return;
        expect(iterator.key()).toEqual(keys[place]!);
        place = (place + 1) % keys.length;
        if (place === 0) iterator.seekToFirst();
        else iterator.next();
      },
      release: () => {
        iterator.close();
        store.releaseSnapshot(snapshot);
      },
    });
  }

  release(): void {
    for (const reader of this.#readers.splice(0)) reader.release();
  }

  end(): void {
    this.store.close();
    this.#note();
  }

  /** The present MANIFEST. */
  get manifest(): Manifest {
    return readManifest(this.disk, directory);
  }

  #note(): void {
    const open = this.#open;
    const applied = open?.store.applied.index ?? 0;
    this.moments.push({ disk: this.disk.fork(), wasOpened: open !== undefined, applied });
    if (this.#isManifestNext) this.manifests.push(this.manifest);
  }
}

/** All moments of a story: before each step, and at its end. */
export function play(story: Story): Stage {
  const stage = new Stage(story);
  stage.disk.createFolder("data");
  stage.disk.syncFolder(".");
  stage.open();
  story.play(stage);
  stage.end();
  return stage;
}

/** Keys that a store samples, so that it can estimate its garbage even with few keys. */
const sampledKeys = takeSampledKeys(30);

function takeSampledKeys(count: number): string[] {
  const keys: string[] = [];
  for (let number = 0; keys.length < count; number++)
    if ((hashKey(toUtf8(`key${number}`)) & 0xff) === 0) keys.push(`key${number}`);
  return keys;
}

const long = "long ".repeat(1000);

/** Flushes each round at once, and finishes all merges before the next round. Deletes everything at the end. */
const inline: Story = {
  name: "inline",
  rounds: 7,
  options: { runsMax: 3, tableBytesMax: 100 },
  writes(round) {
    const keys = Array.from({ length: 10 }, (_, number) => `key${number}`);
    if (round === 7) return [...keys, "long", "often"].map((key) => ({ key, value: undefined }));
    const writes: Write[] = [];
    for (let key = 0; key < 4; key++)
      writes.push({ key: keys[(round * 3 + key) % 10]!, value: `round ${round}` });
    writes.push({ key: keys[(round * 7) % 10]!, value: undefined });
    if (round % 3 === 2) writes.push({ key: "long", value: long });
    if (round > 2) writes.push({ key: "often", value: `round ${round}` });
    return writes;
  },
  play(stage) {
    for (let round = 1; round <= this.rounds; round++) {
      if (round === 2 || round === 6) stage.hold();
      stage.write(round);
      stage.flush(round);
      stage.settle();
      if (round === 3) stage.release();
      if (round === 4) stage.reopen();
      if (round >= 5) stage.store.compactRange();
      stage.check();
      if (round === 6) stage.release();
    }
    stage.settle();
  },
};

/**
 * Seals each round. Its flush and the merges go on during the writes and reads of the next round. A restart and many
 * small flushes interrupt a large merge. The small runs are merged before the large merge ends.
 */
const inSlices: Story = {
  name: "in slices",
  rounds: 15,
  options: { runsMax: 3, tableBytesMax: 100, versioned: { start: new Uint8Array(0) } },
  writes(round) {
    // These writes are so small that their eight runs are merged in any case.
    if (round > 5 && round <= 14) return [{ key: sampledKeys[round]!, value: `${round}` }];
    return Array.from({ length: 14 }, (_, at) => ({
      key: sampledKeys[(round * 5 + at) % sampledKeys.length]!,
      value: (round + at) % 6 === 0 ? undefined : `round ${round}`,
    }));
  },
  play(stage) {
    for (let round = 1; round <= 4; round++) {
      stage.write(round);
      stage.stepUntil(() => stage.store.canSeal);
      stage.seal(round);
      if (round === 2) stage.step();
    }
    stage.hold();
    stage.write(5);
    stage.stepUntil(() => stage.store.canSeal);
    stage.seal(5);
    stage.stepUntil(() => isMidMerge(stage));
    stage.release();
    stage.reopen();
    for (let round = stage.store.applied.index + 1; round <= 14; round++) {
      stage.write(round);
      stage.seal(round);
      stage.stepUntil(() => !stage.store.isSealed);
    }
    stage.hold();
    stage.stepUntil(() => stage.manifest.merges.length > 1);
    stage.write(15);
    stage.seal(15);
    stage.step();
    stage.release();
    stage.settle();
    stage.store.tolerateGarbage("low");
    stage.settle();
  },
};

/** Whether MANIFEST contains a merge that has moved a part of its inputs. */
function isMidMerge({ manifest }: Stage): boolean {
  return manifest.runs.some((run) => run.parts.some((part) => part.from !== undefined));
}

/** A few keys are overwritten above a cold run, and one cold key is deleted. Merges for space leave the cold run alone. */
export const aboveColdRun: Story = {
  name: "above a cold run",
  rounds: 6,
  options: { runsMax: 16, tableBytesMax: 2000, versioned: { start: new Uint8Array(0) } },
  writes(round) {
    const value = `round ${round}`.padEnd(300, ".");
    if (round === 1) return sampledKeys.slice(0, 18).map((key) => ({ key, value }));
    return [
      ...sampledKeys.slice(18).map((key) => ({ key, value })),
      { key: sampledKeys[0]!, value: undefined },
    ];
  },
  play(stage) {
    stage.store.tolerateGarbage("high");
    for (let round = 1; round <= this.rounds; round++) {
      stage.write(round);
      stage.flush(round);
      if (round === 5) stage.hold();
      if (round === 6) stage.store.tolerateGarbage("low");
      stage.settle();
    }
    stage.release();
    stage.settle();
  },
};

export const stories: readonly Story[] = [inline, inSlices, aboveColdRun];
