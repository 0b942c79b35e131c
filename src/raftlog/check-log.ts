/**
 * Checks a Raft log for `kvraft doctor`, and changes nothing. A starting server uses the same rules to detect corruption
 * (recovery.ts). The server stops at the first corruption, but this check continues.
 */
import type { Disk } from "../env/disk/disk.ts";
import { withFile } from "../env/disk/with-file.ts";
import { DecodeError } from "../lib/codec.ts";
import { KvraftError, problemOf } from "../lib/error.ts";
import type { ExaminationProgress, Finding } from "../lib/examination.ts";
import type { Entry, HardState, Index, Term } from "../raft/types.ts";
import { batchSeed } from "./batch.ts";
import { BatchReader, findBatch } from "./batch-reader.ts";
import { LogError } from "./log-errors.ts";
import type { LogMap } from "./log-map.ts";
import type { LogOwner } from "./log-options.ts";
import { RecordReader } from "./records.ts";
import { chainOf, LogScan, readSegment, type TornWrite } from "./recovery.ts";
import { firstBatchOfName, isUnfinishedName, ownerOfSegment, segmentHeaderBytes } from "./segment.ts";
import { SegmentFiles } from "./segment-files.ts";
import { belongsToSpare } from "./spare-segment.ts";
import type { StoredSegment } from "./stored-segment.ts";

const chunkBytes = 1024 * 1024;

/** Describes the readable part of a log. */
export interface LogSummary {
  readonly firstIndex: Index;
  readonly lastIndex: Index;
  /** The term of the last entry. The node's current term may be higher, because an election need not add an entry. */
  readonly lastTerm: Term;
  readonly hardState: HardState;
  /** The number of the last complete batch. A batch is the result of one write to the log. */
  readonly lastBatch: number;
  readonly segments: number;
  /** The total size of the log's files, including preallocated space. */
  readonly bytes: number;
}

export interface LogCheck {
  readonly findings: readonly Finding[];
  /** A write that a crash interrupted at the end of the log. The log before this write is complete. */
  readonly torn: TornWrite | undefined;
  /** Unfinished or superseded log files. The node deletes them at its next startup. */
  readonly leftovers: readonly string[];
  /** The paths of files in the log's directory that are not log files. */
  readonly strangers: readonly string[];
  /** The readable part of the log. Undefined when no file of the log can be read. */
  readonly log: LogSummary | undefined;
  /** The first entry of the log, if it can be read. */
  readonly firstEntry: Entry | undefined;
  /** Returns the term of the entry at `index`. Works for all readable entries, and for the one just before the first. */
  termOf(index: Index): Term | undefined;
}

/**
 * Returns the cluster id and node id of the log in `directory`, or undefined when no file of the log has a readable header.
 */
export function ownerOfLog(disk: Disk, directory: string): LogOwner | undefined {
  for (const name of disk.list(directory)) {
    if (!name.endsWith(".log")) continue;
    const owner = withFile(disk, `${directory}/${name}`, (file) =>
      ownerOfSegment(file.read(0, segmentHeaderBytes)),
    );
    if (owner !== undefined) return owner;
  }
  return undefined;
}

/**
 * Checks every byte of the Raft log in `directory`, yielding the progress before each segment file. Reports corruption in
 * the result's `findings` instead of throwing.
 */
export function* checkLog(
  disk: Disk,
  directory: string,
  owner: LogOwner,
): Generator<ExaminationProgress, LogCheck> {
  const check = new Check(disk, owner);
  check.headers(directory);
  let done = 0;
  for (const bytes of check.segments()) {
    yield { done, total: check.bytes };
    done += bytes;
  }
  return check.result();
}

/**
 * A segment without a readable header. Its file name tells its position in the log, so its batches can still be
 * examined.
 */
interface SegmentWithoutHeader {
  readonly path: string;
  readonly firstBatch: number;
  /** False if the file belongs to another node or has an unknown format. The check skips the content of such a file. */
  readonly isOurs: boolean;
}

class Check {
  readonly #disk: Disk;
  readonly #owner: LogOwner;
  readonly #seed: number;
  readonly #findings: Finding[] = [];
  readonly #leftovers: string[] = [];
  readonly #strangers: string[] = [];
  #chain: readonly StoredSegment[] = [];
  readonly #withoutHeader: SegmentWithoutHeader[] = [];
  /** One `LogMap` for each intact stretch of the log, oldest first. */
  readonly #maps: LogMap[] = [];
  #hardState: HardState = { term: 0, vote: undefined, commit: 0 };
  #torn: TornWrite | undefined;
  #lastBatch = 0;
  #firstEntry: Entry | undefined;
  bytes = 0;

  constructor(disk: Disk, owner: LogOwner) {
    this.#disk = disk;
    this.#owner = owner;
    this.#seed = batchSeed(owner);
  }

  headers(directory: string): void {
    const segments: StoredSegment[] = [];
    for (const name of this.#disk.list(directory)) {
      const path = `${directory}/${name}`;
      if (belongsToSpare(name)) continue;
      if (isUnfinishedName(name)) this.#leftovers.push(path);
      else if (!name.endsWith(".log")) this.#strangers.push(path);
      else
        this.#guard(
          path,
          () => segments.push(readSegment(this.#disk, directory, name, this.#owner)),
          (error) => this.#noteWithoutHeader(path, name, error),
        );
    }
    segments.sort((a, b) => a.header.firstBatch - b.header.firstBatch);
    this.#chain = chainOf(segments, this.#leftovers);
    this.bytes = this.#chain.reduce((sum, segment) => sum + segment.fileBytes, 0);
  }

  /** Checks every segment file. Yields each file's size in bytes before checking it, for the progress display. */
  *segments(): Generator<number> {
    let scan = new LogScan(this.#disk, this.#seed);
    for (const [at, segment] of this.#chain.entries()) {
      yield segment.fileBytes;
      const following = this.#chain[at + 1];
      const next = this.#isBroken(segment, following) ? undefined : following;
      if (this.#isBroken(this.#chain[at - 1], segment)) scan = new LogScan(this.#disk, this.#seed);
      scan = this.#segment(scan, segment, next);
      if (at === this.#chain.length - 1 && !this.#isBroken(segment, undefined)) this.#torn = scan.torn;
    }
    for (const { path, firstBatch, isOurs } of this.#withoutHeader)
      if (isOurs)
        this.#guard(path, () => this.#afterCorruption(path, segmentHeaderBytes, firstBatch, undefined));
    this.#readFirstEntry();
  }

  result(): LogCheck {
    const first = this.#maps[0];
    const last = this.#maps.at(-1);
    const log = first &&
      last && {
        firstIndex: first.firstIndex,
        lastIndex: last.lastIndex,
        lastTerm: last.term(last.lastIndex)!,
        hardState: this.#hardState,
        lastBatch: this.#lastBatch,
        segments: this.#chain.length,
        bytes: this.bytes,
      };
    return {
      findings: this.#findings,
      torn: this.#torn,
      leftovers: this.#leftovers,
      strangers: this.#strangers,
      log,
      firstEntry: this.#firstEntry,
      termOf: (index) => this.#maps.findLast((map) => map.term(index) !== undefined)?.term(index),
    };
  }

  /** Whether a segment file with an unreadable header lies between `before` and `after` in the log. */
  #isBroken(before: StoredSegment | undefined, after: StoredSegment | undefined): boolean {
    const from = before?.header.firstBatch ?? 0;
    const to = after?.header.firstBatch ?? Number.MAX_SAFE_INTEGER;
    return this.#withoutHeader.some(({ firstBatch }) => firstBatch > from && firstBatch < to);
  }

  /**
   * Checks one segment file. `scan` holds the state gathered from the earlier segments. Returns the `LogScan` to use for the
   * next segment. That is `scan` itself, or a new one if this segment was corrupt.
   */
  #segment(scan: LogScan, segment: StoredSegment, next: StoredSegment | undefined): LogScan {
    let current = scan;
    this.#guard(
      segment.path,
      () => current.segment(segment, next),
      (error) => {
        const hasBegun = current.map.segments.includes(segment);
        current = new LogScan(this.#disk, this.#seed);
        // If the scan failed before it reached this segment's first batch (`!hasBegun`), the segment's header contradicts
        // the earlier segments. Its batches may still be valid, so check the segment again with the new `LogScan`, which
        // knows no earlier segments.
        if (!hasBegun) current = this.#segment(current, segment, next);
        else if (error instanceof LogError) {
          const numberMin =
            scan.last?.path === segment.path ? scan.last.number + 1 : segment.header.firstBatch;
          this.#afterCorruption(segment.path, error.place.offset + 1, numberMin, next);
        }
      },
    );
    const map = current.map.segments.length > 0 ? current.map : scan.map;
    if (map.segments.length > 0 && !this.#maps.includes(map)) this.#maps.push(map);
    this.#hardState = current.last === undefined ? this.#hardState : current.hardState;
    this.#lastBatch = Math.max(this.#lastBatch, current.last?.number ?? 0);
    return current;
  }

  /**
   * Resumes the check after corrupt bytes: finds the next valid batch at or after `from`, and examines all batches that
   * follow it.
   */
  #afterCorruption(path: string, from: number, numberMin: number, next: StoredSegment | undefined): void {
    withFile(this.#disk, path, (file) => {
      const limit = file.size();
      const lastNumber = next?.header.afterBatch ?? Number.MAX_SAFE_INTEGER;
      let batch = findBatch(file, from, limit, this.#seed, numberMin);
      while (batch !== undefined && batch.number <= lastNumber) {
        const reader = new BatchReader(file, path, batch.offset, limit, this.#seed, chunkBytes);
        const wanted = this.#batches(path, reader, batch.number, lastNumber);
        if (wanted > lastNumber) return;
        batch = findBatch(file, reader.offset + 1, limit, this.#seed, wanted);
        if (batch === undefined && next === undefined) return;
        const why = batch === undefined ? `"${next!.path}" follows it` : `batch ${batch.number} stands later`;
        this.#addFinding(path, reader.offset, `batch ${wanted}, because ${why}`, reader.problem);
      }
    });
  }

  /**
   * Checks the numbering, checksum chain and records of the batches numbered `first` to `lastNumber`. Stops early at an
   * unreadable batch. Returns the batch number that is expected next.
   */
  #batches(path: string, reader: BatchReader, first: number, lastNumber: number): number {
    let number = first;
    let link: number | undefined;
    let index: Index | undefined;
    while (number <= lastNumber && reader.next()) {
      const header = reader.header!;
      if (header.number !== number || (link !== undefined && header.link !== link))
        this.#addFinding(
          path,
          reader.offset,
          `batch ${number} after link ${link ?? "of the one before"}`,
          `batch ${header.number} after link ${header.link}`,
        );
      link = header.headerCrc;
      number = header.number + 1;
      index = this.#records(path, reader, index);
    }
    return number;
  }

  /**
   * Checks that the current batch can be decoded, and that its entries have consecutive indexes from `first` on. Returns the
   * entry index expected in the next batch, or undefined if unknown.
   */
  #records(path: string, reader: BatchReader, first: Index | undefined): Index | undefined {
    let wanted = first;
    try {
      const records = new RecordReader(reader.payload);
      while (records.next()) {
        if (wanted !== undefined && records.index !== wanted)
          throw new DecodeError(`entry ${records.index} where entry ${wanted} belongs`);
        wanted = records.index + 1;
      }
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.#addFinding(path, reader.offset, "the records of a batch", error.message);
      return undefined;
    }
    return wanted;
  }

  #readFirstEntry(): void {
    const map = this.#maps[0];
    if (map === undefined || map.lastIndex < map.firstIndex) return;
    const segment = map.segmentOf(map.firstIndex);
    const files = new SegmentFiles(this.#disk, this.#seed, 1);
    const entries: Entry[] = [];
    this.#guard(segment.path, () => files.read(segment, map.firstIndex, map.firstIndex + 1, 0, entries));
    files.close();
    this.#firstEntry = entries[0];
  }

  #noteWithoutHeader(path: string, name: string, error: KvraftError): void {
    const firstBatch = firstBatchOfName(name);
    const isOurs = error.code === "CORRUPTION";
    if (firstBatch !== undefined) this.#withoutHeader.push({ path, firstBatch, isOurs });
  }

  #addFinding(file: string, offset: number, wanted: string, found: string): void {
    this.#findings.push({ code: "CORRUPTION", file, offset, found, wanted });
  }

  /** Runs `look`. If it throws a KvraftError, records the error in `#findings` and passes it to `failed`. */
  #guard(file: string, look: () => unknown, failed?: (error: KvraftError) => void): void {
    try {
      look();
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      if (error instanceof LogError) {
        const { path, offset, found, wanted } = error.place;
        this.#findings.push({ code: error.code, file: path, offset, found, wanted });
      } else
        this.#findings.push({ code: error.code, file, found: problemOf(error), wanted: "a file to be read" });
      // Guard the `failed` callback too, so that a KvraftError from it is also recorded as a finding.
      if (failed !== undefined) this.#guard(file, () => failed(error));
    }
  }
}
