import {
  type FollowOptions,
  type KVClient,
  KVError,
  type Watch,
  type WatchEvent,
  type WatchUpdate,
} from "../../../src/client/kv-client.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { assert } from "../../../src/lib/assert.ts";
import { type EventHistory, WatchChecker, type Watched } from "./watch-checker.ts";

export interface WatchCounts {
  /** Events that were compared with the history. */
  watchedEvents: number;
  /** Watches that got events after they had lost a server. */
  resumedWatches: number;
  compactedWatches: number;
}

export interface WatcherOptions extends EventHistory {
  readonly client: KVClient;
  readonly prng: Prng;
  /** The history is known after this revision. */
  readonly base: number;
  /** Resolves when `versions` has this revision. */
  readonly known: (revision: number) => Promise<void>;
  /** Returns a revision above which nothing is compacted. */
  readonly compactedMax: () => number;
  /** The codes with which a watch may end in this world, besides those that are always possible. */
  readonly excusedCodes?: readonly string[];
  readonly sleep: (ms: number) => Promise<void>;
  readonly counts: WatchCounts;
}

/** Longer than a server keeps recent events in memory. */
const longPauseMs = 2_500;

/** A program that opens one random watch after the other, reads at a random speed, and checks each update. */
export class Watcher {
  readonly #options: WatcherOptions;
  readonly #stop = new AbortController();
  #watch: Watch | undefined;
  #checker: WatchChecker | undefined;
  #wasDelayed = false;
  #isHurried = false;

  constructor(options: WatcherOptions) {
    this.#options = options;
  }

  /** Runs until `stop`. Rejects at the first wrong update. */
  async run(): Promise<void> {
    const { prng, sleep } = this.#options;
    while (!this.#stop.signal.aborted) {
      this.#watch = this.#checker = undefined;
      this.#wasDelayed = false;
      try {
        await (prng.chance(1, 4) ? this.#follow() : this.#watchOnce());
      } catch (error) {
        this.#checkEnd(error);
      }
      await sleep(prng.int(1, 300));
    }
  }

  /** From now on the watcher makes no pauses, and keeps its watch. */
  hurry(): void {
    this.#isHurried = true;
  }

  /** Whether the present watch has delivered everything up to this revision. Asks the server if it has not. */
  hasReached(revision: number): boolean {
    if ((this.#checker?.upTo ?? 0) >= revision) return true;
    this.#watch?.requestProgress();
    return false;
  }

  stop(): void {
    this.#stop.abort();
  }

  async #watchOnce(): Promise<void> {
    const { client, prng, versions, base } = this.#options;
    const { options, watched } = this.#draw();
    const types = prng.pick([
      undefined,
      undefined,
      ["put"],
      ["delete", "expired"],
      ["put", "expired"],
    ] as const);
    const present = versions.revision;
    const from = prng.chance(1, 3) ? undefined : Math.max(base + 1, present + prng.int(-60, 5));
    const watch = client.watch({
      ...options,
      ...(types && { types }),
      ...(from && { from }),
      progress: prng.chance(1, 2),
    });
    this.#watch = watch;
    const started = await watch.started;
    assert(
      from !== undefined || started >= present,
      `a watch starts at revision ${started}, but ${present} existed before`,
    );
    this.#checker = new WatchChecker(
      this.#options,
      { ...watched, ...(types && { types }) },
      from ?? started + 1,
    );
    for await (const update of watch) if (!(await this.#take(update))) break;
  }

  async #follow(): Promise<void> {
    const { client, known } = this.#options;
    const { options, watched } = this.#draw();
    const initial: WatchEvent[] = [];
    for await (const update of client.follow({ ...options, progress: true })) {
      const { revision, isInitial, isComplete, events } = update;
      if (isInitial) initial.push(...events);
      if (!isComplete) continue;
      if (isInitial) {
        await known(revision);
        this.#checker = new WatchChecker(this.#options, watched, revision + 1);
        this.#checker.checkInitial(initial);
      }
      if (!(await this.#take(isInitial ? { revision, events: [] } : update))) break;
    }
  }

  /** Checks an update. Returns whether the watch goes on. */
  async #take(update: WatchUpdate): Promise<boolean> {
    const { prng, known, counts, sleep } = this.#options;
    await known(update.revision);
    this.#checker!.check(update);
    counts.watchedEvents += update.events.length;
    if (this.#wasDelayed && update.events.length > 0) {
      this.#wasDelayed = false;
      counts.resumedWatches++;
    }
    if (this.#isHurried) return true;
    if (prng.chance(1, 8)) this.#watch?.requestProgress();
    if (prng.chance(1, 15)) await sleep(prng.chance(1, 4) ? longPauseMs : prng.int(1, 300));
    return !prng.chance(1, 80);
  }

  #draw(): { options: FollowOptions; watched: Watched } {
    const { prng, versions } = this.#options;
    const key = prng.pick([...(versions.changesAt(versions.revision)?.keys() ?? ["k1"])]);
    const prefix = key.slice(0, prng.int(0, key.length - 1));
    const [keys, span] = prng.pick([
      [{}, { start: "" }],
      [{ key }, { start: key, end: `${key}\0` }],
      [{ prefix }, { start: prefix, end: `${prefix}\x7f` }],
      [
        { start: prefix, end: `${key}~` },
        { start: prefix, end: `${key}~` },
      ],
    ] as const);
    const previous = prng.chance(1, 2);
    const onDelay = () => {
      this.#wasDelayed = true;
    };
    return {
      options: { ...keys, previous, onDelay, signal: this.#stop.signal },
      watched: { ...span, previous },
    };
  }

  /** A watch that has started ends only because its next events are compacted. */
  #checkEnd(error: unknown): void {
    const { compactedMax, counts, excusedCodes = [] } = this.#options;
    if (!(error instanceof KVError)) throw error;
    const { code, oldestRevision } = error;
    if (code === "Aborted" || excusedCodes.includes(code)) return;
    if (code === "Deadline" && this.#checker === undefined) return;
    assert(code === "ErrCompacted", `a watch ends with ${code}: ${error.message}`);
    const next = this.#checker?.next ?? 0;
    assert(
      next < oldestRevision! && oldestRevision! <= compactedMax() + 1,
      `a watch that needs revision ${next} ends only when it is compacted: ${error.message}`,
    );
    counts.compactedWatches++;
  }
}
