/**
 * The store's background worker, which runs in its own thread, and is the only writer of table files and MANIFEST. It
 * flushes sealed memtables into new runs, merges runs, and builds the state that an install brings. Each call of `work`
 * takes a few ms, so a flush can overtake a merge even in the middle of a file.
 *
 * Every change takes the same path, in `#install`:
 *
 *     write and sync new files --> sync the directory --> replace MANIFEST --> tell the store --> remove what no view pins
 *
 * So a crash leaves the old or the new MANIFEST with all its files, and the next start removes the others. A merge takes
 * this path after each file, and cuts the keys that it has read off its inputs. It therefore needs little free space, and
 * resumes after a crash. Runs are ordered by age, so a merge takes only adjacent ones, and drops tombstones only if it
 * includes the oldest.
 *
 * After an error the worker stops, because the state of the disk is unknown. But work that runs out of space only loses its
 * files, and is tried again (space-ration.ts).
 *
 * The invariants, which this file asserts:
 *
 * 1. Memtables are flushed in order, so the sequence number in MANIFEST never falls.
 * 2. A run belongs to at most one merge, and MANIFEST names all runs of each merge.
 * 3. The number of a new file is below the next number in MANIFEST, so no later start uses it again.
 */

import type { TableSyncs } from "../../env/tables/tables.ts";
import type { WorkerEnv, WorkerPace, WorkerService } from "../../env/workers.ts";
import { assert, unreachable } from "../../lib/assert.ts";
import { compareBytes } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { UnreadableFile } from "../../lib/corrupt-file.ts";
import { explanationOf, KvraftError } from "../../lib/error.ts";
import { runPath } from "../directory-names.ts";
import { InstallBuild } from "../install/install-build.ts";
import type { InstallOrder, InstallReport, InstallState } from "../install/install-messages.ts";
import {
  filesOf,
  type Manifest,
  type MergeState,
  type RunPart,
  type RunState,
  type TableFile,
  writeManifest,
} from "../manifest.ts";
import type { MemtableParts } from "../memtable/memtable.ts";
import { EntryMemory } from "../memtable/memtable-entry.ts";
import { MemtableSource } from "../memtable/memtable-source.ts";
import type { FileSample } from "../run/key-sample.ts";
import { orphansOf } from "../run/own-runs.ts";
import { RunSource } from "../run/run-source.ts";
import { type BuiltFile, RunWriter, type RunWriterOptions } from "../run/run-writer.ts";
import { Table } from "../run/table.ts";
import { defaultLayout } from "../run/table-layout.ts";
import { checkedEnv, checkOwnDirectory } from "./checked-env.ts";
import { findCleanFiles } from "./clean-files.ts";
import {
  type CompactedRange,
  type Compaction,
  crossingPart,
  cutRows,
  divideRuns,
  joinOldest,
} from "./compacted-range.ts";
import {
  type CompactorOptions,
  type CompactorOrder,
  type CompactorReport,
  noWork,
} from "./compactor-messages.ts";
import type { MergeRules } from "./merge.ts";
import {
  filesPerRun,
  type GarbageTolerance,
  type MergeRange,
  pickMerge,
  spaceRatiosMax,
} from "./merge-policy.ts";
import { patientEnv } from "./patient-env.ts";
import { RunBuild } from "./run-build.ts";
import {
  bytesOfRun,
  estimateSpace,
  historyBytesOf,
  type SpaceEstimate,
  totalFileBytes,
} from "./space-estimate.ts";
import { type RationedWork, SpaceRation } from "./space-ration.ts";

/** A merge saves its progress in MANIFEST after at most this many keys, even if its output file is not full yet. */
const keysPerStepMax = 1_000_000;
/**
 * The number of bytes that merges must process for each flushed byte, while the store has too much garbage (obsolete rows).
 * The next flush waits until they have done so, which slows down writes.
 */
const mergedBytesPerFlushedByte = 3;
interface Flush {
  readonly parts: MemtableParts;
  readonly sequence: number;
  readonly applied: Manifest["applied"] | undefined;
  readonly historyFloor: number;
}

interface MergeStep {
  readonly merge: MergeState;
  readonly build: RunBuild;
}

export class Compactor implements WorkerService {
  readonly #env: WorkerEnv;
  readonly #ration: SpaceRation;
  readonly #send: (report: CompactorReport) => void;
  #directory = "";
  #lockId: string | undefined;
  #options: CompactorOptions = { tableBytesMax: 0, runsMax: 0, layout: defaultLayout };
  #manifest: Manifest | undefined;
  #nextNumber = 0;
  /** A sample of the keys of each file in MANIFEST, by file number. Used to estimate how much space merges can free. */
  readonly #samples = new Map<number, FileSample>();
  /** The oldest first. A flush stays here until MANIFEST has it. */
  readonly #flushes: Flush[] = [];
  /** The complete files of the present flush and merge step, which MANIFEST does not list yet. */
  readonly #unlisted = new Set<number>();
  /** The runs of spills, newest first. They are newer than those of MANIFEST, and no merge takes them. */
  #spills: { readonly run: RunState; readonly outputs: readonly BuiltFile[] }[] = [];
  /** How long the present flush and the present merge step have run. */
  readonly #spentMs: Record<RationedWork, number> = { flush: 0, merge: 0 };
  #flush: { readonly flush: Flush; readonly build: RunBuild } | undefined;
  #step: MergeStep | undefined;
  /** The current merge and its readers. They stay open between steps, to avoid reading a large value again. */
  #reading: { readonly merge: MergeState; readonly sources: readonly RunSource[] } | undefined;
  /** The install in progress, if any. An install replaces this store's whole content with a copy of another store. */
  #incoming: InstallBuild | undefined;
  #tolerance: GarbageTolerance = "usual";
  /** The id of the oldest run that the store has asked to merge. The request lapses when any merge removes that run. */
  #oldestWanted: number | undefined;
  /**
   * Backpressure: the next flush may begin only after merges have processed this many more bytes. Delaying flushes slows
   * down the writers, so that they cannot add garbage faster than merges remove it.
   */
  #mergeFirstBytes = 0;
  /** The `compactRange` request in progress. It waits for running merges to finish, and keeps new ones from starting. */
  #compaction: Compaction | undefined;
  #space: SpaceEstimate = { ratio: 1, garbageBytes: new Map(), isThrottling: false };
  #hasFailed = false;
  readonly #work = { ...noWork };

  constructor(env: WorkerEnv, send: (report: CompactorReport) => void) {
    const checked = checkedEnv(env, () => checkOwnDirectory(env.disk, this.#directory, this.#lockId));
    this.#ration = new SpaceRation(checked);
    this.#env = patientEnv(this.#ration.env, (text) => send({ kind: "line", text }));
    this.#send = send;
  }

  receive(message: unknown): void {
    // The cast is safe: only `CompactorThread` posts messages to this worker.
    const order = message as CompactorOrder;
    this.#guard(() => this.#receive(order));
  }

  work(): WorkerPace {
    let pace: WorkerPace = "idle";
    const beganMs = this.#env.monotonicMs();
    this.#guard(() => {
      if (this.#manifest === undefined) return;
      // An install replaces the store's whole content with a copy of another store. Once all rows of that copy have arrived,
      // work only on the install: flushes and merges of the old content would be wasted.
      if (this.#incoming?.isFinishing === true) {
        this.#continueInstall(this.#incoming);
        pace = "busy";
      } else if (this.#flush !== undefined || (this.#hasFlush && !this.#mustMergeFirst())) {
        this.#orPause("flush", () => this.#continueFlush());
        this.#work.flushMs += this.#spend("flush", beganMs);
        pace = "busy";
      } else if (!this.#hasFlush && this.#incoming?.hasWork === true) {
        this.#continueInstall(this.#incoming);
        pace = "busy";
      } else if (this.#mayMerge && this.#orPause("merge", () => this.#continueMerge()) !== false) {
        this.#work.mergeMs += this.#spend("merge", beganMs);
        pace = this.#isUrgent ? "busy" : "gentle";
      }
    });
    return this.#hasFailed ? "idle" : pace;
  }

  /**
   * Cancels all work, and removes the files that MANIFEST does not list: those of the cancelled work, and the inputs of a
   * merge that has ended while the store was closing. So the next `open` finds leftovers only after a crash or a failure.
   */
  end(): void {
    this.#cancelWork();
    // After a failure, the file MANIFEST may be newer than `#manifest`.
    this.#guard(() => {
      if (this.#manifest === undefined) return;
      for (const name of orphansOf(this.#env.disk, this.#directory, this.#manifest)) {
        const number = Number.parseInt(name, 10);
        if (number < this.#nextNumber) this.#remove(number);
      }
    });
  }

  /** Cancels any running flush, merge step and install. */
  #cancelWork(): void {
    this.#abandonBuilds();
    this.#compaction?.search?.return(new Set());
    this.#incoming?.abandon();
    this.#incoming = undefined;
  }

  #receive(order: CompactorOrder): void {
    switch (order.kind) {
      case "begin":
        this.#lockId = order.lockId;
        this.#ration.allowance = order.allowance;
        return this.#begin(order.directory, order.manifest, order.options);
      case "flush":
        this.#flushes.push(order);
        return;
      case "remove":
        return this.#remove(order.number);
      case "compact":
        this.#compaction = { range: order.range };
        return;
      case "merge":
        this.#oldestWanted = order.oldest;
        return;
      case "garbage":
        this.#tolerance = order.tolerance;
        return;
      case "layout":
        this.#options = { ...this.#options, layout: order.layout };
        return;
      case "space":
        return this.#ration.allow(order.allowance);
      case "install":
        return this.#receiveInstall(order);
      default:
        unreachable(order);
    }
  }

  #begin(directory: string, manifest: Manifest, options: CompactorOptions): void {
    this.#directory = directory;
    this.#options = options;
    this.#manifest = manifest;
    this.#nextNumber = manifest.nextNumber;
    for (const file of filesOf(manifest)) {
      const table = this.#open(file);
      const { sample, sequenceMin, sequenceMax } = table.footer;
      this.#samples.set(file.number, { ...sample, sequenceMin, sequenceMax });
      table.release();
    }
    this.#space = estimateSpace(manifest, this.#samples);
  }

  /**
   * Removes an obsolete table file. A failure is only logged: the file merely wastes space, and the removal is retried
   * when the store next opens.
   */
  #remove(number: number): void {
    try {
      this.#env.disk.remove(runPath(this.#directory, number));
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      this.#send({ kind: "line", text: error.message });
    }
  }

  // ---- Running out of space ----

  /** Returns undefined if `run` has run out of space. */
  #orPause<Result>(work: RationedWork, run: () => Result): Result | undefined {
    try {
      return run();
    } catch (error) {
      if (!this.#ration.mayRetry(error)) throw error;
      this.#ration.pause(work, this.#spentMs[work]);
      // Either kind of work may be the one that frees space, so they take turns.
      this.#mergeFirstBytes = work === "flush" ? 1 : 0;
      this.#giveSpaceBack(work);
      return undefined;
    }
  }

  /** Drops the files of the present flush and merge step, so that whatever is tried next has all the space. */
  #giveSpaceBack(work: RationedWork | undefined): void {
    this.#abandonBuilds();
    this.#send({ kind: "no space", work, unneeded: [...this.#unlisted] });
    this.#unlisted.clear();
  }

  #spend(work: RationedWork, beganMs: number): number {
    const ms = this.#env.monotonicMs() - beganMs;
    this.#spentMs[work] += ms;
    return ms;
  }

  get #tableBytesMax(): number {
    return Math.min(this.#options.tableBytesMax, this.#ration.allowance?.fileBytes ?? Infinity);
  }

  get #isTight(): boolean {
    return this.#ration.allowance?.isTight === true;
  }

  // ---- Flushing memtables to disk ----

  get #hasFlush(): boolean {
    return this.#flushes.length > 0 && !this.#ration.isPaused("flush");
  }

  #continueFlush(): void {
    this.#flush ??= this.#beginFlush(this.#flushes[0]!);
    const { flush, build } = this.#flush;
    if (!build.work()) return;
    this.#flush = undefined;
    const files = build.outputs.map(({ file }) => file);
    const run = { id: this.#nextNumber++, parts: files.map((file) => ({ file, from: undefined })) };
    const unlisted = [{ run, outputs: build.outputs }, ...this.#spills].filter(
      ({ outputs }) => outputs.length > 0,
    );
    this.#work.flushes++;
    this.#work.flushedBytes += totalFileBytes(files);
    const { sequence, applied, historyFloor } = flush;
    assert(sequence >= this.#known.sequence, "memtables are flushed in order");
    if (applied === undefined) {
      for (const { number } of files) this.#unlisted.delete(number);
      this.#spills = unlisted;
      this.#flushes.shift();
      return this.#send({ kind: "spilled", run });
    }
    const runs = [...unlisted.map((each) => each.run), ...this.#known.runs];
    const outputs = unlisted.flatMap((each) => each.outputs);
    this.#install({ ...this.#known, sequence, applied, historyFloor, runs }, { outputs }, true);
    this.#spills = [];
    this.#flushes.shift();
    const { ratio, isThrottling } = this.#space;
    const hasGarbage =
      (isThrottling && this.#hasExcessGarbage) || (this.#isTight && ratio > spaceRatiosMax.low);
    if (hasGarbage) this.#mergeFirstBytes += mergedBytesPerFlushedByte * totalFileBytes(files);
  }

  #beginFlush(flush: Flush): { flush: Flush; build: RunBuild } {
    this.#spentMs.flush = 0;
    const chunks = flush.parts.chunks.map((chunk) => new Uint8Array(chunk));
    const words = flush.parts.chunks.map((chunk) => new Uint32Array(chunk));
    const source = new MemtableSource(flush.parts, new EntryMemory(chunks, words));
    const build = new RunBuild(this.#env, {
      ...this.#writerOptions(),
      newestFirst: [source],
      // A tombstone is needed only to hide older values in other runs. So if the disk has no runs, this flush may drop
      // tombstones (`isBottom`). No other run can appear during the flush.
      rules: this.#rules(this.#known.runs.length + this.#spills.length === 0, flush.historyFloor),
      tableBytesMax: this.#tableBytesMax,
      keysMax: Infinity,
      filesMax: Infinity,
      what: "a memtable",
    });
    return { flush, build };
  }

  #writerOptions(): RunWriterOptions {
    const { dropped, layout } = this.#options;
    const built = (file: TableFile): void => {
      this.#unlisted.add(file.number);
      this.#send({ kind: "built", file });
    };
    const [directory, fileBytesMax] = [this.#directory, this.#ration.allowance?.fileBytes];
    return { directory, nextNumber: () => this.#nextNumber++, dropped, layout, fileBytesMax, built };
  }

  #rules(isBottom: boolean, historyFloor: number): MergeRules {
    const { versioned, dropped } = this.#options;
    return { isBottom, historyFloor, versioned, dropped };
  }

  // ---- Merging runs (compaction) ----

  /** An install makes all merges needless, so they must not take its space. */
  get #mayMerge(): boolean {
    if (this.#ration.isPaused("merge") || (this.#step === undefined && this.#ration.isStale)) return false;
    return !this.#isTight || this.#incoming === undefined;
  }

  /**
   * Whether the next flush must wait for a merge step, because the store has too much garbage. Delaying flushes slows down
   * the writers, so the garbage cannot grow without limit.
   */
  #mustMergeFirst(): boolean {
    if (this.#mergeFirstBytes <= 0 || !this.#mayMerge) return false;
    this.#step ??= this.#beginStep();
    if (this.#step === undefined) this.#mergeFirstBytes = 0;
    return this.#step !== undefined;
  }

  /** Works on a merge for a few milliseconds. Returns whether there was a merge to do. */
  #continueMerge(): boolean {
    this.#step ??= this.#beginStep();
    if (this.#step === undefined) {
      if (this.#compaction === undefined) return false;
      this.#continueCompaction(this.#compaction);
    } else if (this.#step.build.work()) this.#endStep(this.#step);
    return true;
  }

  /** Runs the next step of a `compactRange` request (see compacted-range.ts). Call it only while no merge is running. */
  #continueCompaction(compaction: Compaction): void {
    const { runs } = this.#known;
    if (compaction.hasMerge === true) {
      const joined = joinOldest(runs, compaction.spared);
      if (joined !== runs) this.#install({ ...this.#known, runs: joined }, { outputs: [] }, false);
      this.#compaction = undefined;
      return this.#send({ kind: "compacted" });
    }
    const { range } = compaction;
    compaction.runs ??= runs.length;
    const older = runs.slice(runs.length - compaction.runs);
    const crossing = crossingPart(older, range);
    if (crossing !== undefined) return this.#cut(crossing, range);
    if (range.sparesCleanFiles === true)
      compaction.search ??= findCleanFiles(older, this.#known.historyFloor, (file) => this.#open(file));
    const search = compaction.search?.next();
    if (search?.done === false) return;
    const { outside, inside } = divideRuns(
      older,
      range,
      search?.value ?? new Set(),
      () => this.#nextNumber++,
    );
    if (search !== undefined) compaction.spared = outside[0]?.id;
    const divided = [...runs.slice(0, runs.length - older.length), ...outside, ...inside];
    this.#manifest = { ...this.#known, runs: divided };
    compaction.hasMerge = true;
    if (inside.length > 0) this.#beginMerge({ from: divided.length - inside.length, to: divided.length });
  }

  #cut(crossing: RunPart, range: CompactedRange): void {
    const writer = new RunWriter(this.#env, this.#writerOptions());
    cutRows(new RunSource([crossing], (file) => this.#open(file)), range, writer);
    const pieces = writer.outputs.map(({ file }) => ({ file, from: undefined }));
    const runs = this.#known.runs.map(({ id, parts }) => ({
      id,
      parts: parts.flatMap((part) => (part === crossing ? pieces : [part])),
    }));
    this.#install({ ...this.#known, runs }, writer, false);
  }

  #beginStep(): MergeStep | undefined {
    if (this.#canBeginAnother) this.#beginMerge(this.#pick());
    const merge = this.#smallestMerge();
    if (merge === undefined) return undefined;
    this.#spentMs.merge = 0;
    const open = (file: TableFile) => this.#open(file);
    const inputs = this.#runsOf(merge.inputs);
    if (this.#reading?.merge !== merge) this.#closeSources();
    this.#reading ??= {
      merge,
      sources: inputs.map((run) => new RunSource(run.parts, open, { isLazy: true })),
    };
    const names = inputs.flatMap((run) =>
      run.parts.map(({ file }) => `"${runPath(this.#directory, file.number)}"`),
    );
    const build = new RunBuild(this.#env, {
      ...this.#writerOptions(),
      newestFirst: this.#reading.sources,
      // `historyFloor` is the oldest readable sequence number. The merge drops the versions that no read at or above it can
      // see. Pass the floor that is saved in MANIFEST, because the store goes back to that floor after a crash. With a
      // higher floor, the merge could drop versions that are readable again after the crash.
      rules: this.#rules(merge.isBottom, this.#known.historyFloor),
      tableBytesMax: Math.max(this.#tableBytesMax, this.#bytesOfMerge(merge) / filesPerRun),
      keysMax: keysPerStepMax,
      filesMax: 1,
      what: `runs ${names.slice(0, 16).join(", ")}`,
    });
    return { merge, build };
  }

  /**
   * Adds a merge of the runs in `range` to the in-memory manifest. The next flush or merge step writes the manifest to disk.
   * Does nothing if `range` is undefined.
   */
  #beginMerge(range: MergeRange | undefined): void {
    const { runs, merges } = this.#known;
    if (range === undefined || runs.length === 0) return;
    const inputs = runs.slice(range.from, range.to);
    const merging = merges.flatMap((each) => [...each.inputs, each.output]);
    assert(!inputs.some(({ id }) => merging.includes(id)), "a run belongs to at most one merge");
    const output: RunState = { id: this.#nextNumber++, parts: [] };
    // `isBottom` says whether the merge includes the oldest run. This cannot change before the merge ends, because
    // flushes add only newer runs.
    const merge = {
      inputs: inputs.map(({ id }) => id),
      output: output.id,
      isBottom: range.to === runs.length,
    };
    this.#manifest = {
      ...this.#known,
      runs: [...runs.slice(0, range.to), output, ...runs.slice(range.to)],
      merges: [...merges, merge],
    };
  }

  #pick(): MergeRange | undefined {
    const { runs, merges } = this.#known;
    const merging = new Set(merges.flatMap(({ inputs, output }) => [...inputs, output]));
    const sizes = runs.map((run) => ({
      bytes: bytesOfRun(run),
      garbageBytes: this.#space.garbageBytes.get(run.id) ?? 0,
      historyBytes: historyBytesOf(run),
      isMerging: merging.has(run.id),
    }));
    return pickMerge(sizes, {
      runsMax: this.#options.runsMax,
      wantedRuns: runs.findIndex(({ id }) => id === this.#oldestWanted) + 1,
      spaceRatioMax: spaceRatiosMax[this.#isTight ? "low" : this.#tolerance],
    });
  }

  #endStep({ merge, build }: MergeStep): void {
    const nextKey = build.nextKey();
    this.#step = undefined;
    const outputs = build.outputs.map(({ file }) => ({ file, from: undefined }));
    const before = totalFileBytes(
      this.#runsOf(merge.inputs).flatMap((run) => run.parts.map(({ file }) => file)),
    );
    const isDone = nextKey === undefined;
    if (isDone) this.#closeSources();
    const runs: RunState[] = [];
    for (const run of this.#known.runs) {
      if (run.id === merge.output) {
        const parts = [...run.parts, ...outputs];
        if (!isDone || parts.length > 0) runs.push({ id: run.id, parts });
      } else if (!merge.inputs.includes(run.id)) runs.push(run);
      else if (!isDone) runs.push({ id: run.id, parts: partsFrom(run.parts, nextKey) });
    }
    const merges = isDone ? this.#known.merges.filter((other) => other !== merge) : this.#known.merges;
    const inputs = runs.filter((run) => merge.inputs.includes(run.id)).flatMap((run) => run.parts);
    const readBytes = before - totalFileBytes(inputs.map(({ file }) => file));
    this.#work.mergeReadBytes += readBytes;
    // Subtract this step's bytes from `#mergeFirstBytes`, the bytes that merges must still process before the next flush may
    // start. Use the larger of `readBytes` and `writtenBytes`: `readBytes` counts only files that were read to the end, so
    // it may be 0.
    const writtenBytes = totalFileBytes(outputs.map(({ file }) => file));
    if (this.#mergeFirstBytes > 0) this.#mergeFirstBytes -= Math.max(readBytes, writtenBytes);
    this.#work.mergeWrittenBytes += writtenBytes;
    if (isDone) this.#work.merges++;
    this.#install({ ...this.#known, runs, merges }, build, false);
    if (isDone) this.#reportMerge(merge);
  }

  #reportMerge(merge: MergeState): void {
    const output = this.#known.runs.find((run) => run.id === merge.output);
    const rows = output?.parts.reduce((sum, { file }) => sum + file.rows, 0) ?? 0;
    const count = merge.inputs.length;
    const text =
      count === 1
        ? `Removed old versions from a run, which has ${rows} rows now`
        : `Merged ${count} runs into one of ${rows} rows`;
    this.#send({ kind: "line", text, isRoutine: true });
  }

  /** Whether a new merge may start. Several can be under way, so that a small merge need not wait for a large one. */
  get #canBeginAnother(): boolean {
    return this.#compaction === undefined && this.#known.merges.length < mergesMax;
  }

  /** Total size of all inputs and the output of a merge, in bytes. */
  #bytesOfMerge({ inputs, output }: MergeState): number {
    return this.#runsOf([...inputs, output]).reduce((sum, run) => sum + bytesOfRun(run), 0);
  }

  #smallestMerge(): MergeState | undefined {
    let smallest: MergeState | undefined;
    let smallestBytes = Infinity;
    for (const merge of this.#known.merges) {
      const bytes = this.#runsOf(merge.inputs).reduce((sum, run) => sum + bytesOfRun(run), 0);
      if (bytes < smallestBytes) {
        smallest = merge;
        smallestBytes = bytes;
      }
    }
    return smallest;
  }

  /**
   * Whether merges run at full speed, instead of pausing every few milliseconds. They do when too many runs slow down
   * reads, when there is too much garbage or little space, or when a caller waits for `compactRange`.
   */
  get #isUrgent(): boolean {
    return (
      this.#compaction !== undefined ||
      this.#isTight ||
      this.#known.runs.length > 2 * this.#options.runsMax ||
      this.#hasExcessGarbage
    );
  }

  /** Whether the store has more garbage than it may have under load. */
  get #hasExcessGarbage(): boolean {
    return this.#space.ratio > Math.max(spaceRatiosMax.usual, spaceRatiosMax[this.#tolerance]);
  }

  // ---- Replacing the store's content by a copy of another store ----

  #receiveInstall(order: InstallOrder): void {
    const { install } = order;
    if (order.step === "begin") this.#incoming = this.#beginInstall(install, order.syncs);
    // Ignore late messages for an install that was already refused or cancelled.
    if (this.#incoming?.install !== install) return;
    if (order.step === "add") this.#incoming.add(order.rows);
    else if (order.step === "finish") this.#incoming.finish(order);
    else if (order.step === "abandon") this.#dropIncoming();
  }

  #beginInstall(install: number, syncs: TableSyncs): InstallBuild {
    return new InstallBuild(this.#env, {
      install,
      directory: this.#directory,
      tableBytesMax: this.#tableBytesMax,
      nextNumber: () => this.#nextNumber++,
      dropped: this.#options.dropped,
      layout: this.#options.layout,
      syncs,
      send: (report: InstallReport) => this.#send({ kind: "install", ...report }),
    });
  }

  #continueInstall(incoming: InstallBuild): void {
    try {
      const state = incoming.work();
      if (state !== undefined) this.#replace(incoming, state);
    } catch (error) {
      if (!(error instanceof DecodeError || this.#ration.mayRetry(error))) throw error;
      const lacksSpace = !(error instanceof DecodeError);
      if (lacksSpace) this.#giveSpaceBack(undefined);
      this.#dropIncoming();
      this.#send({
        kind: "install",
        step: "refused",
        install: incoming.install,
        why: error.message,
        lacksSpace,
      });
    }
  }

  #dropIncoming(): void {
    this.#incoming?.abandon();
    this.#incoming = undefined;
  }

  /** Replaces the store's content: cancels all flushes and merges, and writes a MANIFEST with only `incoming`'s files. */
  #replace(incoming: InstallBuild, { sequence, applied, historyFloor = sequence }: InstallState): void {
    this.#cancelWork();
    this.#mergeFirstBytes = 0;
    // Replacing the content cancels all merges. So a pending `compactRange` request must start again.
    this.#compaction &&= { range: this.#compaction.range };
    const parts = incoming.outputs.map(({ file }) => ({ file, from: undefined }));
    const runs = parts.length === 0 ? [] : [{ id: this.#nextNumber++, parts }];
    this.#work.installedBytes += totalFileBytes(parts.map(({ file }) => file));
    const changed = { sequence, applied, historyFloor, logStart: applied, runs, merges: [] };
    this.#install({ ...this.#known, ...changed }, incoming, false, incoming.install);
    this.#flushes.length = 0;
    this.#spills = [];
    this.#unlisted.clear();
  }

  // ---- Updating MANIFEST ----

  /**
   * Saves `manifest` to the MANIFEST file, and reports it to the store. If `build` has new files, syncs the directory first,
   * so that their directory entries are durable.
   */
  #install(
    manifest: Manifest,
    build: { readonly outputs: readonly BuiltFile[] },
    isFlush: boolean,
    install?: number,
  ): void {
    if (build.outputs.length > 0) this.#env.disk.syncFolder(this.#directory);
    for (const { file } of build.outputs) assert(file.number < this.#nextNumber, "no number is used again");
    const installed = { ...manifest, nextNumber: this.#nextNumber };
    writeManifest(this.#env.disk, this.#directory, installed);
    this.#manifest = installed;
    for (const { file, sample } of build.outputs) {
      this.#samples.set(file.number, sample);
      this.#unlisted.delete(file.number);
    }
    const present = new Set(filesOf(installed).map((file) => file.number));
    for (const number of this.#samples.keys()) if (!present.has(number)) this.#samples.delete(number);
    this.#space = estimateSpace(installed, this.#samples);
    this.#send({
      kind: "installed",
      manifest: installed,
      isFlush,
      install,
      work: { ...this.#work },
      spaceRatio: this.#space.ratio,
      mergeDebtBytes: installed.merges.reduce(
        (sum, merge) => sum + this.#runsOf(merge.inputs).reduce((bytes, run) => bytes + bytesOfRun(run), 0),
        0,
      ),
    });
  }

  #runsOf(ids: readonly number[]): RunState[] {
    return ids.map((id) => {
      const run = this.#known.runs.find((other) => other.id === id);
      assert(run !== undefined, "MANIFEST names the runs of each merge");
      return run;
    });
  }

  #open(file: TableFile): Table {
    return new Table(this.#env.tables, this.#directory, file, undefined);
  }

  get #known(): Manifest {
    assert(this.#manifest !== undefined, "the first order names the worker's directory");
    return this.#manifest;
  }

  #abandonBuilds(): void {
    this.#flush?.build.abandon();
    this.#flush = undefined;
    this.#step?.build.abandon();
    this.#step = undefined;
    this.#closeSources();
  }

  #closeSources(): void {
    for (const source of this.#reading?.sources ?? []) source.close();
    this.#reading = undefined;
  }

  #guard(change: () => void): void {
    if (this.#hasFailed) return;
    try {
      change();
    } catch (error) {
      this.#hasFailed = true;
      if (!(error instanceof KvraftError)) throw error;
      this.#cancelWork();
      const isUnreadable = error instanceof UnreadableFile;
      this.#send({ kind: "failed", code: error.code, explanation: explanationOf(error), isUnreadable });
    }
  }
}

/** Number of merges that may be under way at once. */
const mergesMax = 4;

function partsFrom(parts: readonly RunPart[], nextKey: Uint8Array): RunPart[] {
  return parts
    .filter(({ file }) => compareBytes(file.largest, nextKey) >= 0)
    .map(({ file, from }) => ({ file, from: compareBytes(file.smallest, nextKey) < 0 ? nextKey : from }));
}
