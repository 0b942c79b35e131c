/**
 * Goal: after a crash before any step of the disk, the database holds the writes up to some number, and no others. After
 * a kill these include all acknowledged writes. After a power cut they include all writes up to the last sync.
 *
 * Method: a story of writes runs on the simulated disk, which loses any unsynced sectors and names. It runs once for each
 * step and each kind of crash.
 */
import { expect, test } from "bun:test";
import { type LevelDB, WriteBatch } from "../../../../src/leveldb/embedded/embedded-level-db.ts";
import { KvraftError } from "../../../../src/lib/error.ts";
import { eachSeedLater } from "../../../support/seed.ts";
import { type Crash, entriesOf, Machine } from "./machine.ts";
import { batchOf, entriesAfter } from "./numbered-writes.ts";

/**
 * One letter for each action. w: a write. s: a synced write. g: a group of writes with syncs. m: a blocking write while a
 * sync is under way. e: an empty synced batch. t: time for the worker. c: a compaction. r: close and open.
 */
const story = "wswwwwgwtwwwwwswmwwewrwwgcwwtwr";

class Writer {
  readonly machine: Machine;
  /** One tag for each write that was begun. */
  readonly #tags: string[] = [];
  #acknowledged = 0;
  #durable = 0;
  #opens = 0;
  #database!: LevelDB;

  constructor(seed: number) {
    this.machine = new Machine(seed);
  }

  /** Opens and checks the database, and plays the actions. Returns false if the process dies, or the disk fails. */
  async play(actions: string, where = ""): Promise<boolean> {
    const { process, weather } = this.machine;
    try {
      this.#open(where);
      for (const action of actions) await this.#act(action, where);
      return process.isAlive;
    } catch (error) {
      const isDiskError = error instanceof KvraftError && ["IO_ERROR", "NO_SPACE"].includes(error.code);
      if (!process.isAlive || (isDiskError && (weather.isFull || weather.failSyncs))) return false;
      throw error;
    }
  }

  crash(crash: Crash): void {
    this.machine.crash(crash);
    if (crash !== "kill") this.#acknowledged = this.#durable;
  }

  #open(where: string): void {
    this.#database = this.machine.open();
    const last = Number(this.#database.getText("last") ?? 0);
    expect(last, where).toBeGreaterThanOrEqual(this.#acknowledged);
    this.#tags.splice(last);
    expect(entriesOf(this.#database), where).toEqual(entriesAfter(this.#tags));
    // What an open has shown must never go away.
    this.#acknowledge(last, true);
    this.#opens++;
  }

  async #act(action: string, where: string): Promise<void> {
    const { machine } = this;
    if (action === "w" || action === "s") this.#write(action === "s");
    if (action === "g")
      await machine.wait(Promise.all([false, true, false].map((sync) => this.#writeAsync(sync))));
    if (action === "t")
      await machine.wait(new Promise<void>((resolve) => machine.process.after(30, resolve)));
    if (action === "m") {
      const settled = Promise.allSettled([this.#writeAsync(true)]);
      machine.timeline.runNext();
      this.#write(false);
      await settled;
    }
    if (action === "e") this.#database.write(new WriteBatch(), { sync: true });
    if (action === "c") this.#database.compactRange();
    if (action === "r") this.#database.close();
    if ("ecr".includes(action)) this.#acknowledge(this.#tags.length, true);
    if (action === "r") this.#open(where);
  }

  #write(sync: boolean): void {
    const number = this.#tags.push(`open ${this.#opens}`);
    this.#database.write(batchOf(number, this.#tags.at(-1)), { sync });
    this.#acknowledge(number, sync);
  }

  async #writeAsync(sync: boolean): Promise<void> {
    const number = this.#tags.push(`open ${this.#opens}`);
    await this.#database.writeAsync(batchOf(number, this.#tags.at(-1)), { sync });
    this.#acknowledge(number, sync);
  }

  #acknowledge(number: number, isDurable: boolean): void {
    if (!this.machine.process.isAlive) return;
    this.#acknowledged = Math.max(this.#acknowledged, number);
    if (isDurable) this.#durable = Math.max(this.#durable, number);
  }
}

test.each(["kill", "lost", "torn"] as const)(
  "a crash before any step loses only a suffix: %s",
  async (crash) => {
    let step = 0;
    for (let isComplete = false; !isComplete; step++) {
      const writer = new Writer(step);
      writer.machine.dieAfter(step);
      isComplete = await writer.play(story);
      writer.crash(crash);
      await writer.play("s", `step ${step}`);
      writer.crash("lost");
      await writer.play("", `step ${step}, second open`);
    }
    expect(step).toBeGreaterThan(150);
  },
);

test("a second crash before any step of the recovery, or of the writes after it, loses nothing more", () =>
  eachSeedLater(12, async (prng, seed) => {
    // The recovery copies the short log, and flushes the long one.
    const actions = seed % 2 === 0 ? "sw" : "wswwwww";
    const first = prng.pick(["kill", "torn", "torn"] as const);
    for (let step = 0, isComplete = false; !isComplete; step++) {
      const writer = new Writer(seed);
      await writer.play(actions);
      writer.crash(first);
      writer.machine.dieAfter(step);
      isComplete = await writer.play("www");
      writer.crash("torn");
      await writer.play("", `step ${step}`);
    }
  }));

test("random stories with many crashes in a row lose only suffixes", () =>
  eachSeedLater(30, async (prng, seed) => {
    const writer = new Writer(seed);
    for (let life = 0; life < 20; life++) {
      writer.machine.dieAfter(prng.int(0, 80));
      await writer.play(Array.from({ length: prng.int(1, 8) }, () => prng.pick([...story])).join(""));
      writer.crash(prng.pick(["kill", "lost", "torn", "torn", "torn"] as const));
    }
    await writer.play("");
  }));

test.each(["isFull", "failSyncs"] as const)(
  "a disk that fails from any step on loses no write: %s",
  async (fault) => {
    for (let step = 0, hasFailed = true; hasFailed; step++) {
      const writer = new Writer(step);
      const { disk, weather } = writer.machine;
      disk.stopAt("", step, () => {
        weather[fault] = true;
      });
      await writer.play("wswwgwtwmwr");
      hasFailed = weather[fault];
      weather[fault] = false;
      writer.crash(fault === "isFull" ? "kill" : "torn");
      await writer.play("s", `step ${step}`);
    }
  },
);
