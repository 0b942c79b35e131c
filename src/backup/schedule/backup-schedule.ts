import type { BackupSettings } from "../../config/backup-settings.ts";
import type { LogLevel } from "../../config/config.ts";
import { formatDuration } from "../../config/units.ts";
import type { Clock, Timer } from "../../env/clock.ts";
import type { BackupStatus } from "../../lib/backup-status.ts";
import { messageOf } from "../../lib/error.ts";
import { lastBackupOf } from "../backup-name.ts";

/** What one attempt has found or made. */
export interface JobResult {
  /** The name of the newest backup in the storage. */
  readonly name: string;
  /** The size of the file. Absent if the storage had a backup that is recent enough, so that none was made. */
  readonly bytes?: number;
  /** Why old backups could not be removed. */
  readonly warning?: string;
}

export interface ScheduleOptions {
  readonly clock: Clock;
  /** Returns a number from 0 to below 1. */
  readonly random: () => number;
  readonly settings: BackupSettings;
  readonly log: (level: LogLevel, line: string) => void;
  /** Returns the present member of this server, or undefined while there is none. */
  readonly member: () => { readonly clusterId: string; readonly isLeader: boolean } | undefined;
  /** Returns the status of each other member that answers and has the setting. No answer is older than the call. */
  readonly askPeers: () => Promise<BackupStatus[]>;
  /** Resolves with true when this member has every write that was acknowledged before the call. */
  readonly catchUp: () => Promise<boolean>;
  readonly runJob: () => Promise<JobResult>;
}

/** A member looks about this often whether a backup is due. */
const checkMs = 500;
/** A leader makes a due backup itself when it has looked this often in a row, and no follower was at work. */
const leaderPatience = 6;
const retryMsMin = 2_000;
const retryMsMax = 300_000;

/** Decides when this member makes a backup of the cluster. DESIGN.md has the rules. */
export class BackupSchedule {
  readonly #options: ScheduleOptions;
  readonly #startedAtMs: number;
  #last: ReturnType<typeof lastBackupOf>;
  #isRunning = false;
  #idleChecks = 0;
  #failures = 0;
  /** Set from a failed attempt until the next good backup. `retryAtMs` is on the monotonic clock. */
  #trouble: { readonly problem: string; readonly pauseMs: number; readonly retryAtMs: number } | undefined;
  /** Undefined after `stop`. */
  #timer: Timer | undefined;

  constructor(options: ScheduleOptions) {
    this.#options = options;
    this.#startedAtMs = options.clock.monotonicMs();
    this.#checkLater();
  }

  get status(): BackupStatus {
    const { clock, settings } = this.#options;
    const last = this.#last;
    const ageMs = last === undefined ? clock.monotonicMs() - this.#startedAtMs : clock.wallMs() - last.timeMs;
    return {
      to: settings.to,
      everyMs: settings.everyMs,
      ...(last && { last: last.name }),
      ageMs: Math.max(0, Math.round(ageMs)),
      isRunning: this.#isRunning,
      failures: this.#failures,
      ...(this.#trouble && { problem: this.#trouble.problem }),
    };
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #checkLater(): void {
    const { clock, random } = this.#options;
    this.#timer = clock.after(Math.round(checkMs * (0.5 + random())), () => void this.#checkNow());
  }

  async #checkNow(): Promise<void> {
    await this.#check().catch((error: unknown) => this.#failed(error));
    this.#isRunning = false;
    if (this.#timer !== undefined) this.#checkLater();
  }

  async #check(): Promise<void> {
    const { clock, member, catchUp, askPeers, runJob } = this.#options;
    // Drops a backup that lies in the future since the clock was set back.
    this.#learn([]);
    if (member() === undefined || !this.#isDue) return;
    const peers = await askPeers();
    if (!this.#isLeftToMe(peers)) return;
    if (member()?.isLeader && peers.length > 0 && ++this.#idleChecks < leaderPatience) return;
    if (clock.monotonicMs() < (this.#trouble?.retryAtMs ?? 0) || !(await catchUp())) return;
    // Claim first, then look. Of two members that do so at the same time, at least one sees the other's claim.
    this.#isRunning = true;
    if (!this.#isLeftToMe(await askPeers()) || this.#timer === undefined) return;
    this.#idleChecks = 0;
    this.#succeeded(await runJob());
  }

  get #isDue(): boolean {
    const { clock, settings } = this.#options;
    return this.#last === undefined || clock.wallMs() - this.#last.timeMs >= settings.everyMs;
  }

  #isLeftToMe(peers: readonly BackupStatus[]): boolean {
    this.#learn(peers.map(({ last }) => last));
    const isLeft = this.#isDue && !peers.some(({ isRunning }) => isRunning);
    if (!isLeft) this.#idleChecks = 0;
    return isLeft;
  }

  #learn(names: readonly (string | undefined)[]): void {
    const { clock, member } = this.#options;
    const clusterId = member()?.clusterId;
    if (clusterId === undefined) return;
    this.#last = lastBackupOf([this.#last?.name, ...names], clusterId, clock.wallMs());
    if (!this.#isDue) this.#trouble = undefined;
  }

  #succeeded({ name, bytes, warning }: JobResult): void {
    const { log, settings } = this.#options;
    this.#trouble = undefined;
    this.#learn([name]);
    if (bytes !== undefined) log("info", `made the backup ${name} (${bytes} bytes) in ${settings.to}`);
    if (warning !== undefined) log("warn", `old backups stay: ${warning}`);
  }

  #failed(error: unknown): void {
    if (this.#timer === undefined) return;
    const { clock, log, settings } = this.#options;
    const doubledMs = 2 * (this.#trouble?.pauseMs ?? retryMsMin / 2);
    const pauseMs = Math.min(doubledMs, retryMsMax, settings.everyMs);
    const problem = messageOf(error);
    this.#failures++;
    this.#trouble = { problem, pauseMs, retryAtMs: clock.monotonicMs() + pauseMs };
    log("warn", `the backup failed, and is tried again in ${formatDuration(pauseMs)}: ${problem}`);
  }
}
