import type { Timer } from "../../env/clock.ts";
import { lacksDescriptor } from "../../env/error-code.ts";
import type { TableSyncs } from "../../env/tables/tables.ts";
import type { WorkerThread } from "../../env/workers.ts";
import { assert, unreachable } from "../../lib/assert.ts";
import { UnreadableFile } from "../../lib/corrupt-file.ts";
import { KvraftError } from "../../lib/error.ts";
import { lockPath } from "../directory-names.ts";
import { Install, type InstallHooks } from "../install/install.ts";
import type { InstallReport, InstallState } from "../install/install-messages.ts";
import type { Applied, TableFile } from "../manifest.ts";
import type { Memtable } from "../memtable/memtable.ts";
import type { Run } from "../run/run.ts";
import type { RunDirectory, StoreEnv } from "../run/run-directory.ts";
import type { TableLayout } from "../run/table-layout.ts";
import { type CompactedRange, touchesRange } from "./compacted-range.ts";
import {
  type CompactorOptions,
  type CompactorOrder,
  type CompactorReport,
  type CompactorWork,
  noWork,
} from "./compactor-messages.ts";
import type { GarbageTolerance } from "./merge-policy.ts";
import { descriptorRetryMs, waitingLine } from "./patient-env.ts";
import type { RationedWork, SpaceAllowance } from "./space-ration.ts";

/**
 * A sealed (immutable) memtable that waits for its flush. `sequence` and `applied` are the store's last sequence number and
 * last applied log entry at the time of sealing. A spill has no `applied`.
 */
export interface Sealed {
  readonly memtable: Memtable;
  readonly sequence: number;
  readonly applied: Applied | undefined;
  /** The oldest sequence number at which the store could still be read when the memtable was sealed. */
  readonly historyFloor: number;
}

export interface CompactorThreadOptions extends CompactorOptions {
  readonly directory: string;
  readonly report: (line: string, isRoutine?: boolean) => void;
  /**
   * Called once, when the worker has failed or a new file cannot be opened. After that, the store can flush no more
   * writes.
   */
  readonly failed: (error: KvraftError) => void;
  readonly flushed: (() => void) | undefined;
  readonly waitsOnFullDisk: boolean;
}

/**
 * Connects the store to its worker thread, which flushes memtables and merges runs. This class starts the thread on first
 * use, sends it work, and applies the results. It keeps each sealed (immutable) memtable readable until MANIFEST lists the
 * memtable's run.
 */
export class CompactorThread {
  readonly runs: RunDirectory;
  /** The kinds of work whose last attempt has run out of space. */
  readonly waitsForSpace = new Set<RationedWork>();
  readonly #env: StoreEnv;
  #options: CompactorThreadOptions;
  readonly #lockId: string | undefined;
  #thread: WorkerThread | undefined;
  /** The sealed memtables, newest first, because reads begin with the newest. */
  #sealed: readonly Sealed[] = [];
  /** The most recent install of another store's state, if any. It may already be over. */
  #install: Install | undefined;
  #installs = 0;
  /**
   * Whether a wait for the worker has timed out, which suggests a hung disk. If so, `close` waits only `hangingEndMs`
   * for the worker to stop.
   */
  #isHanging = false;
  /** Number of reports from the worker so far. If it rises, the worker is making progress. */
  #reports = 0;
  /** The reports that wait, because the first one names a file for which no descriptor is free. */
  readonly #unhandled: CompactorReport[] = [];
  #retry: Timer | undefined;
  /** Queue of pending `compactRange` requests. Only the first one has been sent to the worker. */
  readonly #compacted: CompactedRange[] = [];
  #tolerance: GarbageTolerance = "usual";
  #allowance: SpaceAllowance | undefined;
  #failure: KvraftError | undefined;
  #work = noWork;
  #spaceRatio = 1;
  #mergeDebtBytes = 0;

  constructor(
    env: StoreEnv,
    openRuns: (unneeded: (number: number) => void) => RunDirectory,
    options: CompactorThreadOptions,
  ) {
    this.#env = env;
    this.#options = options;
    if (options.waitsOnFullDisk) this.#allowance = { bytes: Infinity, fileBytes: Infinity, isTight: false };
    this.#lockId = env.disk.fileId?.(lockPath(options.directory));
    this.runs = openRuns((number) => this.#send({ kind: "remove", number }));
  }

  /**
   * The sealed memtables, newest first. A sealed memtable takes no more writes, and waits for the worker to flush it to
   * disk.
   */
  get sealed(): readonly Sealed[] {
    return this.#sealed;
  }

  get failure(): KvraftError | undefined {
    return this.#failure;
  }

  /** A counter that rises each time the worker thread completes a short piece of work. */
  get slices(): number {
    return this.#thread?.slices ?? 0;
  }

  get work(): CompactorWork {
    return this.#work;
  }

  /** Estimated size of all files divided by the size of the live data. At 1.5, a third of the bytes is garbage. */
  get spaceRatio(): number {
    return this.#spaceRatio;
  }

  get mergeDebtBytes(): number {
    return this.#mergeDebtBytes;
  }

  /**
   * Whether an install is in its last step, in which it replaces the store's content. Nothing may be written to the store
   * until the install has ended.
   */
  get isReplacing(): boolean {
    return this.#install?.isFinishing === true && this.#failure === undefined;
  }

  /**
   * Starts to replace the store's content with another store's state. No other install may be under way. On success, drops
   * all old content, including the memtables that wait for a flush, and then calls `hooks.installed`.
   */
  beginInstall(hooks: InstallHooks, syncs: TableSyncs, checkNewer: (state: InstallState) => void): Install {
    this.#checkFailure();
    assert(this.#install === undefined || this.#install.isOver, "one state is installed at a time");
    this.#install = new Install(++this.#installs, syncs, hooks, {
      send: (order) => this.#send({ kind: "install", ...order }),
      check: () => this.#checkFailure(),
      checkNewer,
      built: (file) => this.#built(file),
      forget: (numbers) => this.runs.forget(numbers),
    });
    return this.#install;
  }

  seal(sealed: Sealed): void {
    this.#checkFailure();
    this.#sealed = [sealed, ...this.#sealed];
    const { memtable, ...state } = sealed;
    this.#send({ kind: "flush", parts: memtable.parts(), ...state });
  }

  get layout(): TableLayout {
    return this.#options.layout;
  }

  changeLayout(changes: Partial<TableLayout>): void {
    const layout = { ...this.#options.layout, ...changes };
    this.#options = { ...this.#options, layout };
    if (this.#thread !== undefined) this.#send({ kind: "layout", layout });
  }

  allowSpace(allowance: SpaceAllowance): void {
    const { bytes, fileBytes, isTight } = this.#allowance ?? {};
    this.#allowance = allowance;
    // A finite allowance is sent again even if it is the same, because the worker subtracts what it wrote since the last.
    const isSame = bytes === Infinity && allowance.bytes === bytes && allowance.fileBytes === fileBytes;
    if (isSame && allowance.isTight === isTight && this.waitsForSpace.size === 0) return;
    if (this.#thread !== undefined) this.#send({ kind: "space", allowance });
  }

  /** Has a run merged with all newer ones, also those of the memtables that are sealed by now. */
  mergeDownTo({ id }: Run): void {
    this.#send({ kind: "merge", oldest: id });
  }

  tolerateGarbage(tolerance: GarbageTolerance): void {
    if (tolerance === this.#tolerance) return;
    this.#tolerance = tolerance;
    // `#send` starts the worker thread, which is worth it only if there may be something to merge.
    if (this.#thread !== undefined || (tolerance === "low" && this.runs.runs.length > 0))
      this.#send({ kind: "garbage", tolerance });
  }

  /**
   * Blocks until all sealed memtables are durable. Throws the worker's error if the worker has failed, NO_SPACE
   * if it waits for space, and IO_ERROR if the worker makes no progress for 5 s.
   */
  finishFlushes(): void {
    this.#checkFailure();
    this.#waitWhile(() => this.#sealed.length > 0 && this.waitsForSpace.size === 0);
    if (this.#sealed.length === 0) return;
    const action = `flush the store in "${this.#options.directory}"`;
    throw new KvraftError("NO_SPACE", { action, problem: "the disk is full" });
  }

  #waitWhile(isBusy: () => boolean): void {
    let idleWaits = 0;
    while (isBusy()) {
      const [slices, reports] = [this.slices, this.#reports];
      this.#wait();
      idleWaits = slices === this.slices && reports === this.#reports ? idleWaits + 1 : 0;
      if (idleWaits >= idleWaitsMax) this.#giveUp();
    }
  }

  #giveUp(): never {
    this.#isHanging = true;
    const text =
      `Cannot flush the store in "${this.#options.directory}": the disk has done nothing for ` +
      `${(idleWaitsMax * waitMs) / 1000} s; check the disk`;
    throw new KvraftError("IO_ERROR", text);
  }

  get isCompacting(): boolean {
    return this.#compacted.length > 0 && this.#failure === undefined;
  }

  /** Queues a request for the worker to merge all rows in `range` into one run. Requests run one at a time, in order. */
  beginCompaction(range: CompactedRange): void {
    if (this.#sealed.length === 0 && !touchesRange(this.runs.manifest.runs, range)) return;
    this.#checkFailure();
    if (this.#compacted.push(range) === 1) this.#send({ kind: "compact", range });
  }

  /** Blocks until all compactions queued by `beginCompaction` are done. Throws if the worker fails or hangs. */
  finishCompactions(): void {
    this.#waitWhile(() => this.isCompacting);
  }

  /** Blocks the thread until the worker sends a report, for at most `ms`. */
  pause(ms: number): void {
    this.#thread?.wait(ms);
    this.#handleAll();
    this.#checkFailure();
  }

  /**
   * Closes the files, and drops the writes that are not durable. The owner of the store still has these writes in its log.
   * Returns false if the worker thread could not be stopped, because it is stuck in a disk operation.
   */
  close(): boolean {
    this.#retry?.cancel();
    this.#unhandled.length = 0;
    this.#install?.close();
    this.#dropSealed();
    this.runs.close();
    const hasEnded = this.#thread?.end(this.#isHanging ? hangingEndMs : undefined) ?? true;
    this.#thread = undefined;
    return hasEnded;
  }

  #wait(): void {
    assert(this.#thread !== undefined, "there is a worker to wait for");
    this.pause(waitMs);
  }

  #send(order: CompactorOrder): void {
    if (this.#thread === undefined) {
      const { directory, report, failed, flushed, waitsOnFullDisk, ...options } = this.#options;
      this.#thread = this.#env.workers.start((message) => this.#receive(message as CompactorReport));
      this.#thread.post({
        kind: "begin",
        directory,
        lockId: this.#lockId,
        manifest: this.runs.manifest,
        options,
        allowance: this.#allowance,
      } satisfies CompactorOrder);
      if (this.#tolerance !== "usual") this.#thread.post({ kind: "garbage", tolerance: this.#tolerance });
    }
    this.#thread.post(order);
  }

  #receive(report: CompactorReport): void {
    this.#reports++;
    this.#unhandled.push(report);
    this.#handleAll();
  }

  #handleAll(): void {
    const wasWaiting = this.#retry !== undefined;
    this.#retry?.cancel();
    this.#retry = undefined;
    while (this.#unhandled.length > 0) {
      const report = this.#unhandled.shift()!;
      try {
        this.#handle(report);
      } catch (error) {
        if (!this.#mayRetry(error)) throw error;
        if (!wasWaiting) this.#options.report(waitingLine(error));
        this.#unhandled.unshift(report);
        this.#retry = this.#env.clock!.after(descriptorRetryMs, () => this.#handleAll());
        return;
      }
    }
  }

  #mayRetry(error: unknown): boolean {
    return lacksDescriptor(error) && this.#env.clock !== undefined;
  }

  #handle(report: CompactorReport): void {
    switch (report.kind) {
      case "installed":
        return this.#installed(report);
      case "built":
        return this.#built(report.file);
      case "spilled":
        if (this.#failure !== undefined) return;
        this.runs.addSpill(report.run);
        this.waitsForSpace.delete("flush");
        return this.#dropOldestSealed();
      case "compacted":
        this.#compacted.shift();
        this.waitsForSpace.delete("merge");
        if (this.isCompacting) this.#send({ kind: "compact", range: this.#compacted[0]! });
        return;
      case "no space":
        if (report.work !== undefined) this.waitsForSpace.add(report.work);
        return this.runs.forget(report.unneeded);
      case "install":
        return this.#receiveInstall(report);
      case "line":
        return this.#options.report(report.text, report.isRoutine);
      case "failed":
        return this.#fail(
          report.isUnreadable
            ? new UnreadableFile(report.explanation)
            : new KvraftError(report.code, report.explanation),
        );
      default:
        unreachable(report);
    }
  }

  #receiveInstall(report: InstallReport): void {
    const install = this.#install;
    if (this.#failure !== undefined) return;
    if (install?.number === report.install && !install.isOver) install.receive(report);
    // The worker built this file for an install that has since been cancelled, so have it deleted.
    else if (report.step === "built") this.#send({ kind: "remove", number: report.file.number });
  }

  #installed({
    manifest,
    isFlush,
    install,
    work,
    spaceRatio,
    mergeDebtBytes,
  }: CompactorReport & { kind: "installed" }): void {
    if (this.#failure !== undefined) return;
    this.#work = work;
    this.#spaceRatio = spaceRatio;
    this.#mergeDebtBytes = mergeDebtBytes;
    const isNew = install !== undefined;
    const follow = () => (isNew ? this.runs.replace(manifest) : this.runs.follow(manifest, isFlush));
    if (!this.#reading(follow)) return;
    this.waitsForSpace.delete(isFlush ? "flush" : "merge");
    if (isNew) {
      this.waitsForSpace.clear();
      this.#dropSealed();
      this.#install!.installed();
    } else if (isFlush) {
      this.#dropOldestSealed();
      this.#options.flushed?.();
    }
  }

  #dropOldestSealed(): void {
    this.#sealed.at(-1)!.memtable.done();
    this.#sealed = this.#sealed.slice(0, -1);
  }

  #dropSealed(): void {
    for (const { memtable } of this.#sealed) memtable.done();
    this.#sealed = [];
  }

  #built(file: TableFile): void {
    if (this.#failure === undefined) this.#reading(() => this.runs.prepare(file));
  }

  /** Runs `open`, which opens new table files. After a lasting error, marks the store as failed and returns false. */
  #reading(open: () => void): boolean {
    try {
      open();
      return true;
    } catch (error) {
      if (!(error instanceof KvraftError) || this.#mayRetry(error)) throw error;
      this.#fail(error);
      return false;
    }
  }

  #fail(error: KvraftError): void {
    if (this.#failure !== undefined) return;
    this.#failure = error;
    this.#options.failed(error);
  }

  #checkFailure(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }
}

/** The store waits at most this many milliseconds for a report from its worker. If none has arrived, it waits again. */
const waitMs = 1000;
/** The store assumes that the disk hangs if its worker makes no progress for this many periods of `waitMs` in a row. */
const idleWaitsMax = 5;
/** How long `close` waits for the worker thread to end if the disk seems to hang, in ms. */
const hangingEndMs = 100;
