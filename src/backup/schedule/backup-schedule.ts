import type { BackupSettings } from "../../config/backup-settings.ts";
import type { LogLevel } from "../../config/config.ts";
import { formatDuration } from "../../config/units.ts";
import type { Clock, Timer } from "../../env/clock.ts";
import { type FeatureLevel, incarnationLevel } from "../../kv/feature-level.ts";
import type { BackupStatus } from "../../lib/backup-status.ts";
import { messageOf } from "../../lib/error.ts";
import { type ClusterName, lastBackupOf } from "../backup-name.ts";

/** What one attempt has found or made. */
export interface JobResult {
  /** The name of the newest backup in the storage. */
  readonly name: string;
  /** The size of the file. Absent if the storage had a backup that is recent enough, so that none was made. */
  readonly bytes?: number;
  /** Why old backups could not be removed. */
  readonly warning?: string;
}

/** What the member that saves continuously tells its schedule. Times are on the monotonic clock. */
export interface Shift {
  backedUp(result: JobResult): void;
  /** Reports a failed full backup, and returns when to try again. */
  failed(error: unknown): number;
  /** The storage has every write that was acknowledged before `atMs`. */
  saved(revision: number, atMs: number): void;
  /** Resolves with false if another member is known to be at work, too. */
  isAlone(): Promise<boolean>;
}

export interface ScheduleOptions {
  readonly clock: Clock;
  /** Returns a number from 0 to below 1. */
  readonly random: () => number;
  readonly settings: BackupSettings;
  readonly log: (level: LogLevel, line: string) => void;
  /** Returns the present member of this server, or undefined while there is none. */
  readonly member: () =>
    | (ClusterName & { readonly isLeader: boolean; readonly level: FeatureLevel })
    | undefined;
  /** Returns the status of each other member that answers and has the setting. No answer is older than the call. */
  readonly askPeers: () => Promise<BackupStatus[]>;
  /** Resolves with true when this member has every write that was acknowledged before the call. */
  readonly catchUp: () => Promise<boolean>;
  readonly runJob: () => Promise<JobResult>;
  /** Saves changes and makes the full backups, for as long as this member can. It takes the place of `runJob`. */
  readonly runShift: (shift: Shift, continuousMs: number) => Promise<void>;
}

/** A member looks about this often whether a backup is due. */
const checkMs = 500;
/** While another member saves continuously, it looks only this often in each round of that member. */
const looksPerRound = 3;
/** A leader makes a due backup itself when it has looked this often in a row, and no follower was at work. */
const leaderPatience = 6;
const retryMsMin = 2_000;
const retryMsMax = 300_000;
const levelProblem = `backup.continuous needs level ${incarnationLevel}; upgrade all members, and check levelMax`;

/** Decides when this member makes a backup of the cluster. DESIGN.md has the rules. */
export class BackupSchedule {
  readonly #options: ScheduleOptions;
  readonly #startedAtMs: number;
  #last: ReturnType<typeof lastBackupOf>;
  /** The last `Shift.saved` of any member. */
  #saved: { readonly revision: number; readonly atMs: number } | undefined;
  /** Whether another member was at work at the last look. */
  #isTaken = false;
  #isRunning = false;
  #jobEndedAtMs: number;
  #idleChecks = 0;
  #failures = 0;
  /** Set from a failed attempt until the next good backup. Its times are on the monotonic clock. */
  #trouble: { readonly problem: string; readonly pauseMs: number; readonly atMs: number } | undefined;
  /** Undefined after `stop`. */
  #timer: Timer | undefined;

  constructor(options: ScheduleOptions) {
    this.#options = options;
    this.#startedAtMs = this.#jobEndedAtMs = options.clock.monotonicMs();
    this.#checkLater();
  }

  get status(): BackupStatus {
    const { clock, settings } = this.#options;
    const last = this.#last;
    const ageMs = last === undefined ? clock.monotonicMs() - this.#startedAtMs : clock.wallMs() - last.timeMs;
    const { continuousMs } = settings;
    const lagMs = Math.ceil(clock.monotonicMs() - (this.#saved?.atMs ?? this.#startedAtMs));
    const problem =
      this.#trouble?.problem ?? (continuousMs === this.#continuousMs ? undefined : levelProblem);
    return {
      to: settings.to,
      everyMs: settings.everyMs,
      ...(last && { last: last.name }),
      ageMs: Math.max(0, Math.round(ageMs)),
      isRunning: this.#isRunning,
      failures: this.#failures,
      ...(problem !== undefined && { problem }),
      ...(continuousMs !== undefined && { continuousMs, lagMs }),
      ...(this.#saved && { savedRevision: this.#saved.revision }),
    };
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #checkLater(): void {
    const { clock, random } = this.#options;
    const ms = Math.max(checkMs, this.#isTaken ? (this.#continuousMs ?? 0) / looksPerRound : 0);
    this.#timer = clock.after(Math.round(ms * (0.5 + random())), () => void this.#checkNow());
  }

  async #checkNow(): Promise<void> {
    // A shift is cheap to try, and changes wait for it. So its pauses do not grow beyond one round.
    await this.#check().catch((error: unknown) => this.#failed(error, this.#continuousMs));
    this.#isRunning = false;
    if (this.#timer !== undefined) this.#checkLater();
  }

  async #check(): Promise<void> {
    const { clock, member, catchUp, runJob, runShift } = this.#options;
    // Drops a backup that lies in the future since the clock was set back.
    this.#learn([]);
    if (member() === undefined || !this.#hasWork) return;
    const peers = await this.#askPeers();
    if (!this.#isLeftToMe()) return;
    const hasHelp = peers.some(({ problem }) => problem === undefined);
    if (member()?.isLeader && hasHelp && ++this.#idleChecks < leaderPatience) return;
    if (clock.monotonicMs() < this.#retryAtMs || !(await catchUp())) return;
    // Claim first, then look. Of two members that do so at the same time, at least one sees the other's claim.
    this.#isRunning = true;
    await this.#askPeers();
    if (!this.#isLeftToMe() || this.#timer === undefined) return;
    this.#idleChecks = 0;
    if (this.#continuousMs !== undefined && !this.#areShiftsStuck)
      return runShift(this.#shift, this.#continuousMs);
    this.#succeeded(
      await runJob().finally(() => {
        this.#jobEndedAtMs = clock.monotonicMs();
      }),
    );
  }

  readonly #shift: Shift = {
    backedUp: (result) => this.#succeeded(result),
    failed: (error) => {
      this.#failed(error);
      return this.#retryAtMs;
    },
    saved: (revision, atMs) => {
      this.#noteSaved(revision, atMs);
      this.#learn([]);
    },
    isAlone: () =>
      this.#askPeers().then(
        () => !this.#isTaken,
        () => true,
      ),
  };

  /** Undefined while only full backups are made. Older members would remove these without their increments. */
  get #continuousMs(): number | undefined {
    const { settings, member } = this.#options;
    return (member()?.level ?? incarnationLevel) < incarnationLevel ? undefined : settings.continuousMs;
  }

  get #isDue(): boolean {
    const { clock, settings } = this.#options;
    return this.#last === undefined || clock.wallMs() - this.#last.timeMs >= settings.everyMs;
  }

  /** Shifts that keep failing never come to their full backup, whose rotation may be what gives them room. */
  get #areShiftsStuck(): boolean {
    const { clock, settings } = this.#options;
    const failingMs = clock.monotonicMs() - Math.max(this.#saved?.atMs ?? 0, this.#jobEndedAtMs);
    return this.#trouble !== undefined && this.#isDue && failingMs >= Math.min(retryMsMax, settings.everyMs);
  }

  get #hasWork(): boolean {
    return this.#isDue || this.#continuousMs !== undefined;
  }

  get #retryAtMs(): number {
    return this.#trouble === undefined ? 0 : this.#trouble.atMs + this.#trouble.pauseMs;
  }

  async #askPeers(): Promise<BackupStatus[]> {
    const { clock, askPeers } = this.#options;
    // Counting from before the question keeps a lag from shrinking as members pass it around.
    const askedAtMs = clock.monotonicMs();
    const peers = await askPeers();
    for (const { savedRevision, lagMs } of peers)
      if (savedRevision !== undefined && lagMs !== undefined)
        this.#noteSaved(savedRevision, askedAtMs - lagMs);
    this.#learn(peers.map(({ last }) => last));
    this.#isTaken = peers.some(({ isRunning }) => isRunning);
    return peers;
  }

  #isLeftToMe(): boolean {
    const isLeft = this.#hasWork && !this.#isTaken;
    if (!isLeft) this.#idleChecks = 0;
    return isLeft;
  }

  #noteSaved(revision: number, atMs: number): void {
    if (atMs >= (this.#saved?.atMs ?? -Infinity)) this.#saved = { revision, atMs };
  }

  #learn(names: readonly (string | undefined)[]): void {
    const { clock, member } = this.#options;
    const cluster = member();
    if (cluster === undefined) return;
    this.#last = lastBackupOf([this.#last?.name, ...names], cluster, clock.wallMs());
    const isSaved = this.#continuousMs === undefined || (this.#saved?.atMs ?? 0) > (this.#trouble?.atMs ?? 0);
    if (!this.#isDue && isSaved) this.#trouble = undefined;
  }

  #succeeded({ name, bytes, warning }: JobResult): void {
    const { log, settings } = this.#options;
    if (bytes !== undefined) {
      this.#trouble = undefined;
      log("info", `made the backup ${name} (${bytes} bytes) in ${settings.to}`);
    }
    this.#learn([name]);
    if (warning !== undefined) log("warn", `old backups stay: ${warning}`);
  }

  #failed(error: unknown, pauseMsMax = retryMsMax): void {
    if (this.#timer === undefined) return;
    const { clock, log, settings } = this.#options;
    const doubledMs = 2 * (this.#trouble?.pauseMs ?? retryMsMin / 2);
    const pauseMs = Math.min(doubledMs, pauseMsMax, settings.everyMs);
    const problem = messageOf(error);
    this.#failures++;
    this.#trouble = { problem, pauseMs, atMs: clock.monotonicMs() };
    log("warn", `the backup failed, and is tried again in ${formatDuration(pauseMs)}: ${problem}`);
  }
}
