/**
 * A member's part of a purge (kv/commands/purge.ts): it removes every file that may hold a discarded value.
 *
 *     store    a defragmentation flushes the state after the command, and rewrites each table that has garbage
 *     log      the segments go, up to the one with the command
 *     readers  the replaced tables and the temporary files go, when their last reader has finished
 *
 * Each step can be repeated, so a member that restarts begins again. It notes only the end, in a scratch file whose loss
 * costs one more purge. No reader is interrupted: the purge waits, and the status names what it waits for.
 */
import { orphansOf } from "../../leveldb/run/own-runs.ts";
import { emptyBytes, fromUtf8, toUtf8 } from "../../lib/bytes.ts";
import type { Index, NodeId } from "../../raft/types.ts";
import {
  createScratchFile,
  ignoringDiskErrors,
  keptScratchPaths,
  temporaryPathsIn,
} from "../datadir/scratch.ts";
import type { UsedParts } from "../member-parts.ts";
import type { Quota } from "./quota.ts";

interface Neighbours
  extends UsedParts<
    | "env"
    | "clock"
    | "config"
    | "log"
    | "identity"
    | "directory"
    | "store"
    | "persister"
    | "machine"
    | "raft"
    | "driver"
  > {
  readonly quota: Pick<Quota, "reclaim">;
}

export type PurgeStep = "store" | "log" | "readers";
type Work = Generator<undefined, void, undefined>;

/** The pause before a step that has lacked disk space is tried again, in ms. */
const retryMs = 2_000;

export class Purge {
  /** The log index of the last purge that this member has finished, or 0. */
  finishedIndex: Index;
  step: PurgeStep | undefined;
  /** Why the last attempt of the present step has failed. */
  problem: string | undefined;
  /** During the step `log`, the last entry of the segments that must go. Otherwise 0. */
  logEnd: Index = 0;
  /** During the step `readers`, the paths that must still go. */
  leftPaths: readonly string[] = [];
  readonly #replica: Neighbours;
  readonly #notePath: string;
  #work: Work | undefined;

  constructor(replica: Neighbours) {
    this.#replica = replica;
    this.#notePath = `${replica.config.dataDir}/${keptScratchPaths.purged}`;
    const note = fromUtf8(ignoringDiskErrors(() => replica.env.disk.read(this.#notePath)) ?? emptyBytes);
    const index = Number.parseInt(note, 10);
    this.finishedIndex = note === this.#noteOf(index) ? index : 0;
  }

  /**
   * The followers that are about to get entries of the segments that must go. The leader keeps those for them, but not for
   * one that is down, which gets a snapshot later.
   */
  get laggingFollowers(): { readonly nodeId: NodeId; readonly match: Index }[] {
    return [...this.#replica.raft.progress]
      .filter(([, each]) => each.isHeard && each.state !== "snapshot" && each.match < this.logEnd)
      .map(([nodeId, { match }]) => ({ nodeId, match }));
  }

  /** See `LogCompactionOptions.unwantedIndex`. */
  get unwantedIndex(): Index {
    return Math.min(this.logEnd, ...this.laggingFollowers.map(({ match }) => match));
  }

  tick(): void {
    const { machine, driver, store } = this.#replica;
    // A purge that erases many stored results has its index before it is fully applied.
    if (machine.purgeIndex <= this.finishedIndex || machine.purgeIndex > driver.applied.index) return;
    if (driver.applier.isInstalling || driver.isRetired || store.failure !== undefined) return;
    this.#work ??= this.#run(machine.purgeIndex);
    if (this.#work.next().done === true) this.#work = undefined;
  }

  *#run(index: Index): Work {
    this.#replica.log("info", `Purging the discarded values from the files, up to log entry ${index}`);
    this.step = "store";
    yield* this.#rewriteStore();
    [this.step, this.problem] = ["log", undefined];
    yield* this.#dropLog(index);
    [this.step, this.problem, this.logEnd] = ["readers", undefined, 0];
    yield* this.#awaitReaders();
    [this.step, this.finishedIndex] = [undefined, index];
    this.#saveNote();
    this.#replica.log("info", `The purge up to log entry ${index} has finished on this member`);
  }

  *#rewriteStore(): Work {
    const { clock, quota } = this.#replica;
    for (;;) {
      let hasEnded = false;
      quota.reclaim((problem) => {
        [hasEnded, this.problem] = [true, problem];
      });
      while (!hasEnded) yield;
      if (this.problem === undefined) return;
      for (const untilMs = clock.monotonicMs() + retryMs; clock.monotonicMs() < untilMs;) yield;
    }
  }

  *#dropLog(index: Index): Work {
    const { clock, persister, driver, store } = this.#replica;
    for (let askedAtMs = -Infinity; persister.firstIndex <= index || persister.isRemoving; yield) {
      const end = persister.endOfSegmentWith(index);
      this.logEnd = end ?? 0;
      if (end !== undefined) {
        this.problem = store.waitsForSpace.has("flush") ? "its disk is full; free space there" : undefined;
        driver.applier.sealUpTo(end);
      } else if (clock.monotonicMs() - askedAtMs >= retryMs) {
        if (askedAtMs > -Infinity) this.problem = "its log cannot begin a new segment; check its disk";
        askedAtMs = clock.monotonicMs();
        driver.endSegment();
      }
    }
  }

  /** Looks at the disk itself, because the store's worker removes a table some time after its release, and may fail to. */
  *#awaitReaders(): Work {
    const { env, config, directory, store } = this.#replica;
    const { storeDirectory } = directory;
    const list = (): string[] => [
      ...orphansOf(env.disk, storeDirectory, store.state.runs.manifest).map(
        (name) => `${storeDirectory}/${name}`,
      ),
      ...temporaryPathsIn(env.disk, config.dataDir),
    ];
    for (let isFirst = true; ; yield) {
      const found = ignoringDiskErrors(list);
      if (found === undefined) continue;
      const present = new Set(found);
      this.leftPaths = isFirst ? found : this.leftPaths.filter((path) => present.has(path));
      isFirst = false;
      if (this.leftPaths.length === 0) return;
    }
  }

  /** The note names its node, because the scratch directory outlasts a rejoin and a quorum recovery. */
  #noteOf(index: Index): string {
    const { clusterId, nodeId } = this.#replica.identity;
    return `${index} ${clusterId} ${nodeId}\n`;
  }

  #saveNote(): void {
    ignoringDiskErrors(() => {
      const file = createScratchFile(this.#replica.env.disk, this.#notePath);
      try {
        file.write(0, toUtf8(this.#noteOf(this.finishedIndex)));
      } finally {
        file.close();
      }
    });
  }
}
