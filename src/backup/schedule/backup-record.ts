import { assert } from "../../lib/assert.ts";
import { emptyBytes, fromUtf8, toUtf8 } from "../../lib/bytes.ts";
import type { ChangeSource } from "../../replica/history/change-source.ts";
import type { WriterList } from "../writer.ts";

/** A problem with the backups, and the wall time at which it was found. */
export interface Incident {
  readonly timeMs: number;
  readonly problem: string;
}

/** The last full backup. */
export interface LastBackup {
  readonly name: string;
  /** The setting `backup.to` of the member that made the backup. */
  readonly to: string;
  /** The previous chain: its full backup, and a file up to which it was stored. Version 0.9.0 does not record this field. */
  readonly previous?: { readonly name: string; readonly end: string } | undefined;
}

/** What all members know of the automatic backups. The replicated state keeps the record as JSON, and backups omit it. */
export interface BackupRecord {
  /** The most recent writer ids, oldest first, and the number of the last id. See `Writer`. */
  readonly writers: readonly string[];
  readonly writerCount: number;
  /** A log index from which on the cluster is known to have feature level 8. */
  readonly sinceIndex?: number;
  readonly parents: readonly string[];
  readonly atFork?: WriterList;
  /** The key with which new files are encrypted. */
  readonly publicKey?: string | undefined;
  /** The number of writers and the revision at the last change of `publicKey`. */
  readonly keyChange?: { readonly writerCount: number; readonly revision: number };
  readonly last?: LastBackup | undefined;
  /** Set while `snapshot now` waits for a full backup whose writer has a higher number than this one. */
  readonly requestedAfter?: number | undefined;
  /** How often the member that made the last full backup checks the storage. */
  readonly checkMs?: number;
  /** The full backups of the most recent chains that were found corrupt. */
  readonly damaged: readonly string[];
  readonly gaps: number;
  /** The last gap between two chains. `chain` is the full backup before the gap. */
  readonly gap?: Incident & { readonly chain: string };
  readonly fork?: Incident | undefined;
  readonly test?: (Incident & { readonly outcome: "passed" | "failed" | "skipped" }) | undefined;
  readonly passed?: { readonly timeMs: number; readonly durationMs: number } | undefined;
}

/** Replaces the record by compare-and-set. Resolves with false if the stored record no longer has `version`. */
export type CommitRecord = (version: number, record: Uint8Array, incarnation?: string) => Promise<boolean>;

export interface RecordParts {
  readonly source: () => Pick<ChangeSource, "backups" | "mark"> | undefined;
  /** Resolves with true when this member has every write that was acknowledged before the call. */
  readonly catchUp: () => Promise<boolean>;
  readonly commit: CommitRecord;
}

const emptyRecord: BackupRecord = { writers: [], writerCount: 0, parents: [], damaged: [], gaps: 0 };
const damagedMax = 32;

/** Reads and updates the cluster's BackupRecord. */
export class SharedRecord {
  readonly #parts: RecordParts;
  #read = { bytes: emptyBytes, record: emptyRecord };
  #turn: Promise<unknown> = Promise.resolve();

  constructor(parts: RecordParts) {
    this.#parts = parts;
  }

  /** The record, as this member has applied it. */
  get value(): BackupRecord {
    const bytes = this.#parts.source()?.backups.record ?? emptyBytes;
    if (bytes !== this.#read.bytes)
      this.#read = { bytes, record: bytes.length === 0 ? emptyRecord : JSON.parse(fromUtf8(bytes)) };
    return this.#read.record;
  }

  /** Rejects unless this member has every write that was acknowledged before the call. */
  async catchUp(): Promise<void> {
    if (!(await this.#parts.catchUp())) throw new Error("this member reaches no leader");
  }

  /**
   * Changes the record, and resolves when this member has applied the change. `change` may run several times, and returns
   * undefined to leave the record as it is. If `incarnation` is given, the cluster takes it in the same commit.
   */
  update(change: (record: BackupRecord) => BackupRecord | undefined, incarnation?: string): Promise<void> {
    const done = this.#turn.then(() => this.#update(change, incarnation));
    this.#turn = done.catch(() => {});
    return done;
  }

  async #update(
    change: Parameters<SharedRecord["update"]>[0],
    incarnation: string | undefined,
  ): Promise<void> {
    for (let isDone = false; ;) {
      await this.catchUp();
      const next = isDone ? undefined : change(this.value);
      if (next === undefined) return;
      assert(next.writerCount >= this.value.writerCount, "the number of a writer is never used again");
      const { version } = this.#parts.source()!.backups;
      isDone = await this.#parts.commit(version, toUtf8(JSON.stringify(next)), incarnation);
    }
  }
}

/** Returns the last `count` writers. */
export function writersOf({ writers, writerCount }: BackupRecord, count = Infinity): WriterList {
  return { id: writers.at(-1) ?? "", number: writerCount, earlier: writers.slice(-count, -1) };
}

/** Whether the last full backup, or its chain, is known to be corrupt. */
export function isBroken({ last, damaged }: BackupRecord): boolean {
  return last !== undefined && damaged.includes(last.name);
}

/** Returns the record with one more gap, or undefined if this chain's gap has already been counted. */
export function withGap(
  record: BackupRecord,
  gap: NonNullable<BackupRecord["gap"]>,
): BackupRecord | undefined {
  return record.gap?.chain === gap.chain ? undefined : { ...record, gaps: record.gaps + 1, gap };
}

export function withCorruption(
  record: BackupRecord,
  gap: NonNullable<BackupRecord["gap"]>,
): BackupRecord | undefined {
  if (record.damaged.includes(gap.chain)) return undefined;
  return { ...(withGap(record, gap) ?? record), damaged: [...record.damaged, gap.chain].slice(-damagedMax) };
}

export function withRequest(record: BackupRecord): BackupRecord {
  return { ...record, requestedAfter: record.writerCount };
}

/** Returns the record after the full backup `last`, which the writer with this number has made. */
export function withFullBackup(record: BackupRecord, last: LastBackup, writerNumber: number): BackupRecord {
  if (writerNumber <= (record.requestedAfter ?? Infinity)) return { ...record, last };
  // An operator requests a backup in order to delete the older ones, so their loss is no corruption.
  return { ...record, last: { ...last, previous: undefined }, requestedAfter: undefined };
}

/** Returns the record with which a new incarnation begins. */
export function begunAnew(record: BackupRecord): BackupRecord {
  return { ...record, last: undefined, test: undefined, passed: undefined };
}
