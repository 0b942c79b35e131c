import { defaultTestEveryMs } from "../../config/defaults.ts";
import { formatDuration } from "../../config/units.ts";
import type { Env } from "../../env/env.ts";
import { Backoff } from "../../env/tasks/backoff.ts";
import { Scope } from "../../env/tasks/scope.ts";
import { withTimeout } from "../../env/tasks/waits.ts";
import { Wakeup } from "../../env/tasks/wakeup.ts";
import { messageOf } from "../../lib/error.ts";
import { roundedAge } from "../../lib/text.ts";
import { type BackupName, clusterKeyOf, formatBackupName, lastBackupOf } from "../backup-name.ts";
import type { BackupOrder, BackupResult } from "./backup-job.ts";
import { BackupMemberJob } from "./backup-member-job.ts";
import { isBroken, withFullBackup } from "./backup-record.ts";
import { ContinuousBackup } from "./continuous-backup.ts";
import type { ChainParts } from "./open-chain.ts";
import type { TestOrder, TestResult } from "./restore-test.ts";
import { StorageOwnership, type StorageOwnershipParts } from "./storage-ownership.ts";
import { TestMemory } from "./test-memory.ts";

/** See `BackupStatus.saver`. */
export type BackupMemberRole = "starting" | "saving" | "failing" | "relieved";

/**
 * The backup member's view of the schedule during a *shift*, which is one member's time as the backup member. All times are
 * on the monotonic clock.
 */
export interface Shift {
  /** The time between two incremental backups. Undefined if only full backups are made. */
  readonly continuousMs: number | undefined;
  /** The time between two checks of the storage. */
  readonly checkMs: number;
  /** Reports that the backup storage has this full backup. */
  found(name: string): void;
  /** Reports that the backup storage has every write that was acknowledged before `atMs`. */
  saved(revision: number, atMs: number): void;
  failed(problem: string, pauseMs: number): void;
  /** Resolves with the roles of the other members that are known to be backup members. */
  otherBackupMembers(): Promise<readonly BackupMemberRole[]>;
}

export interface BackupMemberParts extends StorageOwnershipParts, ChainParts {
  readonly shift: Shift;
  /** Resolves with true when this member has every write that was acknowledged before the call. */
  readonly catchUp: () => Promise<boolean>;
  /** Makes a full backup. `opened` is called with the backup's revision as soon as the snapshot is taken. */
  readonly backUp: (order: BackupOrder, opened: (revision: number) => void) => Promise<BackupResult>;
  readonly testRestore: (order: TestOrder, signal: AbortSignal) => Promise<TestResult>;
  readonly memory: Env["memory"];
}

/** The error with which a backup member gives way to the other members, because it has no chain and cannot start a chain. */
export class NoChain extends Error {}

export const retryMsMax = 300_000;
const tickMsMax = 500;

/** Runs one member's shift as the backup member: makes full and incremental backups, checks them, and applies retention. */
export class BackupMember {
  readonly #parts: BackupMemberParts;
  readonly #ownership: StorageOwnership;
  readonly #changes: ContinuousBackup;
  readonly #jobs: Readonly<
    Record<"store" | "backup" | "check" | "retention" | "test" | "look", BackupMemberJob>
  >;
  #hasSaved = false;
  /** Whether another member has become the backup member. This member then only stores the changes that it has read. */
  #isRelieved = false;
  /** Set once this member has stopped reading changes: the deadline for storing the changes that are left in the spool. */
  #endsAtMs: number | undefined;
  #isFinishing = false;
  #failure: unknown;
  /** Set when a restore test has failed, so that a new full backup is made. */
  #needsBackup = false;
  readonly #testMemory: TestMemory;
  /** Ends the restore test that is running. */
  #testAbort: AbortController | undefined;
  /** Set from a full backup until the next restore test begins. A test that is due then goes before a scheduled backup. */
  #isTestNext = false;
  /**
   * A chain that has ended, and whose gap is not counted yet. The spool of another backup member may still close the gap.
   */
  #ended: { readonly chain: BackupName; readonly problem: string; mayBeClosed: boolean } | undefined;
  /** The backoff between unscheduled full backups. */
  readonly #unscheduled: Backoff;
  #unscheduledAtMs = -Infinity;
  /**
   * The wait between this member's first full backup and its first removal of old backups. If this cluster runs on a copy of
   * another cluster's disks, that other cluster needs time to see the backup and detect the fork. It checks the storage at
   * the interval that the last backup member recorded.
   */
  readonly #graceMs: number;
  #retentionFromMs: number | undefined;
  #roundAtMs = 0;
  /** Ends the pause between two iterations of the loop in `run`. */
  readonly #wakeup: Wakeup;

  constructor(parts: BackupMemberParts) {
    const { clock, shift, settings, log, record } = parts;
    this.#parts = parts;
    this.#changes = new ContinuousBackup({
      ...parts,
      isContinuous: shift.continuousMs !== undefined,
      seal: () => ({ writer: this.#ownership.writer, publicKey: record.value.publicKey }),
      wake: () => this.#wakeForRound(),
      saved: (revision, atMs) => {
        this.#hasSaved = true;
        shift.saved(revision, atMs);
      },
      ended: (chain, problem) => {
        log(
          "warn",
          `the chain of ${formatBackupName(chain)} ends, and a full backup begins a new one: ${problem}`,
        );
        this.#ended = { chain, problem, mayBeClosed: false };
      },
    });
    this.#ownership = new StorageOwnership(parts, this.#changes);
    const failed = (problem: string, pauseMs: number) => this.#isFinishing || shift.failed(problem, pauseMs);
    const pauseMsMax = Math.min(retryMsMax, settings.everyMs);
    this.#unscheduled = new Backoff(shift.checkMs / 2, pauseMsMax);
    this.#testMemory = new TestMemory(clock, parts.memory);
    this.#wakeup = new Wakeup(new Scope(clock));
    this.#jobs = {
      // An incremental backup is cheap to retry, and changes wait for it. So this job's backoff stays within one round.
      store: new BackupMemberJob(clock, Math.min(shift.continuousMs ?? 0, shift.checkMs), failed),
      backup: new BackupMemberJob(clock, pauseMsMax, (problem, pauseMs) => {
        if (this.#changes.hasWaiting || (this.#changes.hasChain && shift.continuousMs !== undefined))
          failed(problem, pauseMs);
        else this.#fail(new NoChain(problem));
      }),
      check: new BackupMemberJob(clock, shift.checkMs, failed),
      retention: new BackupMemberJob(
        clock,
        pauseMsMax,
        (problem) => this.#isFinishing || log("warn", `old backups stay: ${problem}`),
      ),
      test: new BackupMemberJob(clock, pauseMsMax, () => {}),
      look: new BackupMemberJob(clock, shift.checkMs, () => {}),
    };
    this.#jobs.test.notBeforeMs = clock.monotonicMs() + shift.checkMs;
    this.#jobs.retention.notBeforeMs = Infinity;
    this.#graceMs = 2 * Math.max(shift.checkMs, record.value.checkMs ?? 0);
  }

  get role(): BackupMemberRole {
    const { store, check } = this.#jobs;
    if (this.#isRelieved) return "relieved";
    if (store.problem !== undefined || check.problem !== undefined) return "failing";
    return this.#hasSaved ? "saving" : "starting";
  }

  get problem(): string | undefined {
    const { store, backup, check } = this.#jobs;
    return store.problem ?? backup.problem ?? check.problem;
  }

  get rotationProblem(): string | undefined {
    return this.#jobs.retention.problem;
  }

  get isBackingUp(): boolean {
    return this.#jobs.backup.isRunning;
  }

  /**
   * Runs the shift. Resolves when another member should take over, or after `finish`. Rejects if this member cannot save.
   */
  async run(): Promise<void> {
    const { clock, shift } = this.#parts;
    try {
      await this.#takeOver();
      while (await this.#turn()) {
        const untilRoundMs = Math.max(0, Math.ceil(this.#roundAtMs - clock.monotonicMs()));
        await this.#wakeup.sleep(Math.min(tickMsMax, shift.checkMs, untilRoundMs));
      }
    } finally {
      this.#isFinishing = true;
      this.#changes.close();
    }
  }

  /** Ends the shift after one more round. */
  finish(): void {
    this.#isFinishing = true;
    this.#wakeForRound();
  }

  async #takeOver(): Promise<void> {
    const { clock, shift, log, record } = this.#parts;
    const feed = this.#changes.openFeed();
    try {
      const tip = await this.#ownership.takeOver();
      await this.#ownership.commitWriter();
      this.#jobs.check.notBeforeMs = clock.monotonicMs() + shift.checkMs;
      if (tip === undefined) return feed?.close();
      this.#changes.continueAfter(tip, feed);
      const name = formatBackupName(tip.full);
      shift.found(name);
      const isDue = this.#isScheduled || record.value.requestedAfter !== undefined;
      if (feed === undefined) this.#hasSaved = !isDue;
      else log("info", `continues the chain of ${name} after revision ${tip.revision}`);
    } catch (error) {
      feed?.close();
      throw error;
    }
  }

  /** Runs one iteration of the shift's loop, and returns whether another iteration follows. */
  async #turn(): Promise<boolean> {
    const { clock, source } = this.#parts;
    const [{ store, check, look }, isLast] = [this.#jobs, this.#isFinishing];
    if (this.#failure !== undefined) throw this.#failure;
    source.checkRunning();
    const isCurrent = clock.monotonicMs() < this.#roundAtMs || (await this.#round());
    if (isLast) {
      // Store up to twice, because a run that was just ending has not seen the changes of the last round.
      for (let runs = 0; runs < 2 && this.#changes.hasWaiting; runs++) await store.run(this.#store);
      return false;
    }
    if (this.#changes.hasWaiting) store.start(this.#store);
    else if (!isCurrent || this.#endsAtMs !== undefined) return false;
    if (this.#endsAtMs !== undefined) return clock.monotonicMs() < this.#endsAtMs;
    look.start(() => this.#look());
    if (this.#isRelieved || this.#isFinishing) return true;
    check.start(() => this.#check());
    this.#startLongJobs();
    return true;
  }

  /**
   * Starts the full backup, retention and the restore test when they are due. The test runs alone: retention would remove
   * its files, and the processes of a test and a backup together would take too much of the server's memory.
   */
  #startLongJobs(): void {
    const { backup, retention, test } = this.#jobs;
    const startTest = (): void => {
      if (!retention.isRunning && !backup.isRunning && this.#isTestDue) test.start(() => this.#testRestore());
    };
    const isUrgent = this.#isUnscheduledDue;
    if (isUrgent) this.#testAbort?.abort();
    else if (this.#isTestNext && this.#isScheduled) startTest();
    if (test.isRunning) return;
    if (isUrgent || this.#isScheduled) backup.start(() => this.#backUp());
    retention.start(() => this.#applyRetention());
    if (!isUrgent && !this.#isScheduled) startTest();
  }

  /** Runs one round: moves the new changes into the spool. Returns false if the member has no quorum. */
  async #round(): Promise<boolean> {
    const { clock, catchUp, shift } = this.#parts;
    const beganMs = clock.monotonicMs();
    this.#roundAtMs = beganMs + (shift.continuousMs ?? Infinity);
    if (shift.continuousMs === undefined) return true;
    // A member without a quorum still saves its changes, because they may be the last writes of a lost cluster.
    const isCurrent = await catchUp();
    await this.#changes.read(isCurrent ? beganMs : undefined);
    return isCurrent;
  }

  readonly #store = (): Promise<void> => this.#changes.store();

  /** Decides which of several backup members continues: the member that has committed its writer id last. */
  async #look(): Promise<void> {
    const { clock, shift } = this.#parts;
    const ownership = this.#ownership;
    this.#jobs.look.notBeforeMs =
      clock.monotonicMs() + Math.min(shift.checkMs, shift.continuousMs ?? Infinity);
    const wasSuperseded = ownership.isSuperseded;
    const others = await shift.otherBackupMembers();
    await this.#countGap(others.length > 0);
    if (others.includes("saving") && wasSuperseded) {
      this.#isRelieved = true;
      await this.#changes.read(undefined);
      this.#changes.close();
      this.#endsAtMs = clock.monotonicMs() + retryMsMax;
      return;
    }
    // If the new backup member fails and the storage works again for this member, this member takes the role back.
    const { hasChain, hasWaiting } = this.#changes;
    const isWorking = hasChain && !hasWaiting && this.#jobs.store.problem === undefined;
    this.#isRelieved =
      wasSuperseded && others.some((role) => role !== "relieved" && !(role === "failing" && isWorking));
    const needsWriter = wasSuperseded || ownership.writer === undefined;
    if (needsWriter && !this.#isRelieved && !this.isBackingUp) await ownership.commitWriter();
  }

  async #countGap(hasOthers: boolean): Promise<void> {
    const [ended, { tip, hasChain }] = [this.#ended, this.#changes];
    if (ended === undefined) return;
    ended.mayBeClosed ||= hasOthers;
    if (hasOthers || (ended.mayBeClosed && !hasChain)) return;
    const isClosed =
      ended.mayBeClosed && (await this.#parts.watch.reachOf(ended.chain)) >= tip!.full.revision;
    if (!isClosed) await this.#ownership.noteGap(formatBackupName(ended.chain), ended.problem);
    if (this.#ended === ended) this.#ended = undefined;
  }

  async #check(): Promise<void> {
    const { clock, shift } = this.#parts;
    this.#jobs.check.notBeforeMs = clock.monotonicMs() + shift.checkMs;
    await this.#ownership.check();
  }

  /** Whether `every` has passed since the full backup of the present chain. */
  get #isScheduled(): boolean {
    const { clock, settings } = this.#parts;
    const { tip } = this.#changes;
    const last = tip && lastBackupOf([formatBackupName(tip.full)], this.#ownership.cluster, clock.wallMs());
    return last !== undefined && clock.wallMs() - last.timeMs >= settings.everyMs;
  }

  /** Whether `snapshot now` waits. The name of a backup has whole seconds, so the next one must not begin too soon. */
  get #isRequested(): boolean {
    const [{ clock, record }, { tip }] = [this.#parts, this.#changes];
    const sinceMs = Math.abs(clock.wallMs() - (tip?.full.timeMs ?? 0));
    return record.value.requestedAfter !== undefined && sinceMs >= 1_000;
  }

  /** Whether a full backup is requested, or the present chain cannot be continued, so that the backup must not wait. */
  get #isUnscheduledDue(): boolean {
    const { clock, record } = this.#parts;
    const { tip, hasChain } = this.#changes;
    if (this.#isRequested) return true;
    if (clock.monotonicMs() < this.#unscheduled.untilMs) return false;
    if (tip === undefined || !hasChain || this.#needsBackup || isBroken(record.value)) return true;
    // Start a new chain if the current chain has an earlier incarnation, a date in the future, or an earlier key.
    const isDated =
      lastBackupOf([formatBackupName(tip.full)], this.#ownership.cluster, clock.wallMs()) !== undefined;
    return !isDated || tip.writerNumber <= (record.value.keyChange?.writerCount ?? -1);
  }

  async #backUp(): Promise<void> {
    const { clock, shift, record, settings, log, watch, backUp } = this.#parts;
    const isExpected = this.#isScheduled || this.#isRequested;
    await this.#ownership.check();
    // This commit is also the linearizable read that keeps a partitioned member from saving stale data as a new backup.
    const writer = await this.#ownership.commitWriter();
    if (this.#isFinishing) return;
    const order = { cluster: this.#ownership.cluster, writer, publicKey: record.value.publicKey };
    this.#needsBackup = false;
    const next = this.#changes.prepareNext();
    try {
      const tip = await backUp(order, next.begin);
      const name = formatBackupName(tip.full);
      await watch.wrote(tip.full, { name, bytes: tip.bytes });
      const before = await next.stored(tip);
      this.#retentionFromMs ??= clock.monotonicMs() + this.#graceMs;
      this.#jobs.retention.notBeforeMs = this.#retentionFromMs;
      if (!isExpected) this.#pauseUnscheduled();
      // Store the new chain's first incremental backup before reporting the chain, unless the storage is slow.
      const roundMs = Math.min(shift.checkMs, shift.continuousMs ?? 0);
      await withTimeout(clock, roundMs, this.#jobs.store.run(this.#store));
      const end = before?.tip;
      // Record the previous chain, so that its loss is noticed. Skip that with keep: 1, or if the chain is from an earlier
      // incarnation, whose files an operator may remove.
      const isKept =
        end !== undefined && settings.keep > 1 && clusterKeyOf(end.full) === clusterKeyOf(tip.full);
      const previous = isKept ? { name: formatBackupName(end.full), end: end.name } : undefined;
      const last = { name, to: settings.to, previous };
      await record.update((old) =>
        this.#ownership.cluster.incarnation === tip.full.incarnation
          ? { ...withFullBackup(old, last, writer.number), checkMs: shift.checkMs }
          : undefined,
      );
      this.#hasSaved ||= shift.continuousMs === undefined;
      this.#isTestNext = true;
      shift.found(name);
      log("info", `made the backup ${name} (${tip.bytes} bytes) in ${settings.to}`);
      this.#wakeForRound();
    } finally {
      next.abandon();
    }
  }

  /** Backs off unscheduled backups after the first two, so that a storage that loses every backup is not flooded. */
  #pauseUnscheduled(): void {
    const nowMs = this.#parts.clock.monotonicMs();
    const isRepeated = nowMs - this.#unscheduledAtMs < 2 * Math.min(retryMsMax, this.#parts.settings.everyMs);
    if (isRepeated) this.#unscheduled.pause(nowMs);
    else this.#unscheduled.reset();
    this.#unscheduledAtMs = nowMs;
  }

  async #applyRetention(): Promise<void> {
    const { clock } = this.#parts;
    const [{ retention }, { tip }] = [this.#jobs, this.#changes];
    retention.notBeforeMs = Infinity;
    const waitMs = await this.#ownership.rotate(tip && formatBackupName(tip.full));
    if (waitMs === undefined) return;
    const atMs = Math.max(clock.monotonicMs() + waitMs, this.#retentionFromMs!);
    retention.notBeforeMs = Math.min(retention.notBeforeMs, atMs);
  }

  get #isTestDue(): boolean {
    const { clock, record, settings } = this.#parts;
    const [{ testEveryMs = defaultTestEveryMs, everyMs }, { test }] = [settings, record.value];
    if (testEveryMs === 0 || !this.#changes.hasChain) return false;
    if (test === undefined) return true;
    const intervalMs = test.outcome === "passed" ? testEveryMs : Math.min(testEveryMs, everyMs);
    return Math.abs(clock.wallMs() - test.timeMs) >= intervalMs;
  }

  async #testRestore(): Promise<void> {
    const { clock, record, log, settings, shift, testRestore } = this.#parts;
    const [{ damaged, keyChange, last }, beganMs] = [record.value, clock.monotonicMs()];
    const { full } = this.#changes.tip!;
    const order: TestOrder = {
      full,
      previous: last?.name === formatBackupName(full) && last.to === settings.to ? last.previous : undefined,
      keep: settings.keep,
      damaged,
      keyRevision: keyChange?.revision ?? 0,
    };
    const abort = new AbortController();
    this.#testAbort = abort;
    this.#isTestNext = false;
    const unfinished = (error: unknown): TestResult => ({
      outcome: abort.signal.aborted ? "postponed" : "skipped",
      problem: messageOf(error),
    });
    const { outcome, problem, chain } = await this.#testMemory.run(
      () => testRestore(order, abort.signal).catch(unfinished),
      () => abort.abort(),
    );
    this.#testAbort = undefined;
    if (outcome === "postponed") {
      this.#jobs.test.notBeforeMs = clock.monotonicMs() + shift.checkMs;
      return;
    }
    // The retention of another backup member may have removed the files.
    if (this.#isFinishing || this.#ownership.isSuperseded) return;
    const [timeMs, durationMs] = [clock.wallMs(), Math.ceil(clock.monotonicMs() - beganMs)];
    if (outcome === "passed")
      log(
        "info",
        `the restore test passed in ${durationMs < 1_000 ? formatDuration(durationMs) : roundedAge(durationMs)}`,
      );
    else if (outcome === "skipped") log("warn", `the restore test was skipped: ${problem}`);
    else log("error", `the restore test failed: ${problem}`);
    if (chain !== undefined) {
      this.#needsBackup = true;
      await this.#ownership.noteCorruption({ chain, problem });
    }
    const passed = outcome === "passed" && { passed: { timeMs, durationMs } };
    await record.update((old) => ({ ...old, test: { outcome, problem, timeMs }, ...passed }));
  }

  #fail(error: unknown): void {
    if (!this.#isFinishing) this.#failure ??= error;
    this.#wakeup.wake();
  }

  #wakeForRound(): void {
    this.#roundAtMs = 0;
    this.#wakeup.wake();
  }
}
