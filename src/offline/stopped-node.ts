/**
 * Reads the state of a stopped node: its store, plus the log entries not yet applied to the store. Both are opened as at
 * a normal startup, except that all writes stay in memory, so the data directory does not change.
 */

import type { Backup } from "../backup/backup.ts";
import type { StateRow } from "../backup/state-row.ts";
import type { Disk } from "../env/disk/disk.ts";
import { OverlayDisk } from "../env/disk/overlay-disk.ts";
import type { Env } from "../env/env.ts";
import { stateRetention } from "../kv/history/state-retention.ts";
import { localPrefix } from "../kv/keys.ts";
import { readMeta } from "../kv/meta.ts";
import { StateMachine } from "../kv/state-machine.ts";
import { Store } from "../leveldb/store.ts";
import { assert, unreachable } from "../lib/assert.ts";
import type { Bytes } from "../lib/bytes.ts";
import { KvraftError } from "../lib/error.ts";
import type { ExaminationProgress } from "../lib/examination.ts";
import type { Entry, EntryId } from "../raft/types.ts";
import { Persister } from "../raftlog/persister.ts";
import { BootStore } from "../replica/boots/boot-store.ts";
import {
  appliedProblem,
  decodeLogMembers,
  followStore,
  quarantineOf,
} from "../replica/datadir/data-directory.ts";
import { ignoringDiskErrors } from "../replica/datadir/scratch.ts";
import { type Members, noMembers } from "../replica/members/members.ts";
import type { FeatureLevel } from "../wire/feature-level.ts";
import { inspectDirectory } from "./inspect.ts";
import { type OpenDirectory, openDirectory } from "./open.ts";
import { OldStateMachine } from "./version-0.1/old-state-machine.ts";

export interface StoppedNodeOptions {
  readonly env: Pick<Env, "disk" | "tables">;
  /** The directory with the node's files. `open` also accepts a data directory in etcd's layout. */
  readonly directory: string;
  /** What an error says cannot be done with the directory. Default: "back up". */
  readonly action?: string;
  /** The highest feature level that the build supports. Only tests have another one than `supportedLevel`. */
  readonly level?: FeatureLevel;
  /** Whether to also replay the log entries after the node's last known commit index. They may be uncommitted. */
  readonly withUncommitted: boolean;
  /** Receives the messages from opening the log and the store, which a server would print at startup. */
  readonly report: (line: string) => void;
}

type HeldDirectory = Pick<OpenDirectory, "state" | "confirm" | "release">;

/** A range of log entries. Both ends are included. */
export interface EntryRange {
  readonly first: number;
  readonly last: number;
}

/** `replay` reads the Raft log in slices of at most this many bytes. */
const sliceBytesMax = 4 * 1024 * 1024;
/**
 * Opening the Raft log may create a new segment file of up to this size. The size is small, because `OverlayDisk` keeps that
 * file in memory and never writes it to disk.
 */
const segmentBytesMax = 64 * 1024;

export class StoppedNode {
  readonly clusterId: string;
  /**
   * The log entries after the node's last known commit index, or undefined if there are none. They are listed here even if
   * they are not replayed (see the option `withUncommitted`).
   */
  readonly uncommitted: EntryRange | undefined;
  /** Warnings that this data directory may have lost writes or hold a wrong state. If there are any, prefer another node. */
  readonly warnings: readonly string[];
  readonly #options: StoppedNodeOptions;
  readonly #opened: HeldDirectory;
  readonly #log: Persister;
  readonly #store: Store;
  readonly #machine: Replay;
  /** The index of the last log entry to replay. */
  readonly #target: number;
  #index: number;

  /**
   * Opens the data directory of a stopped node. After an error nothing stays open. Throws:
   *
   * - NOT_FOUND when the directory is not the data directory of a node
   * - IDENTITY when the node belongs to no cluster yet
   * - LOCKED when a server uses the directory
   * - CORRUPTION or FORMAT when a start of the node would fail too, for example because a file is corrupt
   */
  static open(options: StoppedNodeOptions): StoppedNode {
    using onFailure = new DisposableStack();
    const opened = onFailure.use(openDirectory(options.env.disk, options.directory, "back up"));
    const { directory } = opened.state;
    const node = new StoppedNode({ ...options, directory }, opened);
    onFailure.move();
    if (node.#log.lastIndex > 0) return node;
    node.close();
    throw new KvraftError("IDENTITY", {
      action: `back up "${directory}"`,
      problem:
        "its log and its store are empty: they were lost, or its server has joined and got no data yet",
      advice: "use another node's directory",
    });
  }

  /** Opens the data directory of a member, whose lock the caller holds. */
  static openLocked(options: StoppedNodeOptions): StoppedNode {
    const state = inspectDirectory(options.env.disk, options.directory);
    return new StoppedNode(options, { state, confirm: () => {}, release: () => {} });
  }

  private constructor(options: StoppedNodeOptions, opened: HeldDirectory) {
    const { state } = opened;
    assert(state.kind === "member" || state.kind === "version 0.1", "only a member has a state");
    const { identity, objection } = state;
    const { env, directory, report, action = "back up" } = options;
    this.#options = options;
    this.clusterId = identity.clusterId;
    this.#opened = opened;
    const disk = new OverlayDisk(env.disk);
    const workers = { start: () => assert(false, "a store that nobody writes to needs no worker") as never };
    this.#log = Persister.open(disk, `${directory}/log`, identity, { segmentBytesMax }, report);
    try {
      const storeEnv = { disk, tables: env.tables, workers };
      this.#store = Store.open(storeEnv, `${directory}/store`, {
        ...stateRetention,
        createIfMissing: true,
        report,
      });
    } catch (error) {
      this.#log.close();
      throw error;
    }
    try {
      followStore(this.#log, this.#store);
      const problem = appliedProblem(this.#log, this.#store);
      if (problem !== undefined)
        throw new KvraftError(
          "CORRUPTION",
          `Cannot ${action} "${directory}": ${problem}; ` +
            "use another node's directory (kvraft doctor says what is wrong with this one)",
        );
      const { index } = this.#store.applied;
      this.#index = index;
      this.#machine =
        state.kind === "version 0.1"
          ? new OldStateMachine(this.#store)
          : replayOf(new StateMachine(this.#store, index, options.level));
      const known = Math.max(index, this.#log.readRaftState().hardState.commit);
      const { lastIndex } = this.#log;
      this.uncommitted = known < lastIndex ? { first: known + 1, last: lastIndex } : undefined;
      this.#target = options.withUncommitted ? lastIndex : Math.min(known, lastIndex);
      const refused =
        objection === undefined ? [] : [`no server starts on this directory: ${objection.problem}`];
      this.warnings = [...refused, ...warningsAbout(env.disk, directory, this.#log.lastBatch)];
    } catch (error) {
      this.#store.close();
      this.#log.close();
      throw error;
    }
  }

  /** The index of the last applied log entry. `replay` advances it. */
  get index(): number {
    return this.#index;
  }

  get term(): number {
    return this.#log.term(this.#index)!;
  }

  /** The last entry of the log, committed or not. */
  get last(): EntryId {
    const index = this.#log.lastIndex;
    return { index, term: this.#log.term(index)! };
  }

  get revision(): number {
    return this.#machine.revision;
  }

  /** Estimated size of the store's rows on disk, for progress reports. */
  get bytes(): number {
    const [stored] = this.#store.approximateSizes([{ start: new Uint8Array(0), limit: allKeysEnd }]) as [
      number,
    ];
    return stored;
  }

  /** About the size of the entries that `replay` would apply. */
  get unappliedBytes(): number {
    const { bytes, firstIndex, lastIndex } = this.#log;
    return (bytes * (this.#target - this.#index)) / Math.max(1, lastIndex - firstIndex + 1);
  }

  /** Returns the last list of members that the node has, committed or not. */
  readMembers(): Members {
    let newest = this.#machine.configuration;
    for (let next = this.#index + 1; next <= this.#log.lastIndex;) {
      const entries = this.#log.slice(next, this.#log.lastIndex + 1, sliceBytesMax);
      newest = entries.findLast(({ kind }) => kind === "config")?.data ?? newest;
      next += entries.length;
    }
    return newest === undefined ? noMembers : decodeLogMembers(newest, this.#options.directory);
  }

  /** Returns the state's feature level, revision, lease time and standby role. Call `replay` first. */
  readMeta(): Pick<Backup, "level" | "revision" | "clockMs" | "standby"> {
    return readMeta(this.#store, this.#options.level);
  }

  /** Applies the log entries that the store does not have yet. */
  *replay(): Generator<ExaminationProgress> {
    yield* this.#replayOn(this.#machine);
    this.#index = this.#target;
  }

  /** Applies the log entries that the store does not have yet to a copy of the store. Call it before `replay`. */
  replayOnCopy(copy: Store): Generator<ExaminationProgress> {
    const spillIfFull = (): void => {
      if (!copy.isAtLimit) return;
      copy.flushSealed();
      copy.spill();
    };
    return this.#replayOn(replayOf(new StateMachine(copy, this.#index, this.#options.level), spillIfFull));
  }

  *#replayOn(machine: Replay): Generator<ExaminationProgress> {
    const from = this.#index;
    for (let index = from; index < this.#target;) {
      for (const entry of this.#log.slice(index + 1, this.#target + 1, sliceBytesMax)) {
        machine.apply(entry);
        index = entry.index;
      }
      yield { done: index - from, total: this.#target - from };
    }
    machine.save();
  }

  /** Returns all replicated rows in the order of their keys. Call `replay` first. */
  *rows(): Generator<StateRow> {
    const iterator = this.#store.newIterator({ isLazy: true });
    try {
      for (
        iterator.seekToFirst();
        iterator.valid() && iterator.compareKey(localPrefix) < 0;
        iterator.next()
      ) {
        const key = iterator.key();
        yield { key, ...this.#store.getRecord(key)! };
      }
      this.#opened.confirm();
    } finally {
      iterator.close();
    }
  }

  close(): void {
    this.#store.close();
    this.#log.close();
    this.#opened.release();
  }

  [Symbol.dispose](): void {
    this.close();
  }
}

/** Applies log entries to a store. */
interface Replay {
  readonly revision: number;
  readonly configuration?: Bytes | undefined;
  apply(entry: Entry): void;
  /** Writes the part of the state that lives in memory to the store. */
  save(): void;
}

/** `paused` is called between the steps of a long command. */
function replayOf(machine: StateMachine, paused: () => void = () => {}): Replay {
  return {
    get revision() {
      return machine.revision;
    },
    get configuration() {
      return machine.configuration;
    },
    apply: ({ kind, index, data }) => {
      switch (kind) {
        case "command":
          for (let result = machine.applyCommand(index, data); result === undefined;) {
            paused();
            result = machine.continueCommand();
          }
          return;
        case "config":
          return machine.applyConfiguration(index, data);
        case "noop":
          return machine.applyNoop(index);
        default:
          unreachable(kind);
      }
    },
    save: () => void machine.save(),
  };
}

/**
 * Returns a warning for each sign that the directory has lost acknowledged writes or holds incorrect data. A server would
 * refuse to start on such a directory. But a backup continues with these warnings, because this directory may be the last
 * copy of the data.
 */
function warningsAbout(disk: Disk, directory: string, lastBatch: number): string[] {
  const warnings: string[] = [];
  const quarantine = quarantineOf(disk, directory);
  if (quarantine !== undefined) {
    const what =
      quarantine.what === "state" ? "its state is wrong" : "it lacks writes that were acknowledged";
    warnings.push(
      `"${directory}" was given up, because ${what}: use another node's directory if there is one`,
    );
  }
  if (lastBatch < logBatchOf(disk, directory))
    warnings.push(
      `the log in "${directory}" was longer: its newest files are missing, or were reverted, and acknowledged writes with ` +
        "them; put the files back, or use another node's directory if there is one",
    );
  return warnings;
}

/**
 * Returns the number of a batch (one write to the Raft log) that is known to have been synced, or 0 if none is known. The
 * server saves this number outside the log. So if the log ends before that batch, log files were lost.
 */
function logBatchOf(disk: Disk, directory: string): number {
  return ignoringDiskErrors(() => BootStore.check(disk, directory).logBatch) ?? 0;
}

const allKeysEnd = Uint8Array.of(0xff);
