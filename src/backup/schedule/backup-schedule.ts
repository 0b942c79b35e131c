import type { BackupStatus } from "../../api/status.ts";
import type { BackupSettings, Logger } from "../../config/config.ts";
import { defaultTestEveryMs } from "../../config/defaults.ts";
import { formatDuration } from "../../config/units.ts";
import type { Clock } from "../../env/clock.ts";
import type { KeyFile } from "../../env/storage/backup-keys.ts";
import { Backoff } from "../../env/tasks/backoff.ts";
import { Scope, Task } from "../../env/tasks/scope.ts";
import { messageOf } from "../../lib/error.ts";
import { type ClusterName, lastBackupOf } from "../backup-name.ts";
import {
  type BackupMember,
  type BackupMemberRole,
  NoChain,
  retryMsMax,
  type Shift,
} from "./backup-member.ts";
import { begunAnew, isBroken, type SharedRecord } from "./backup-record.ts";
import { agreeOnKey, keyErrorOf, lacksKey, type VoterAnswer } from "./key-agreement.ts";

/** Another member's answer about its backups. `status` is undefined if that member lacks the setting `backup`. */
export interface PeerBackups {
  readonly isVoter: boolean;
  readonly status: VoterAnswer;
}

type ShownBackupMember = Pick<
  BackupMember,
  "role" | "problem" | "rotationProblem" | "isBackingUp" | "finish"
>;

/** This member's claim to be the backup member. The claim lasts until the end of the shift. */
interface Claim {
  backupMember?: ShownBackupMember;
}

interface ScheduledMember extends ClusterName {
  readonly isLeader: boolean;
  readonly isVoter: boolean;
  readonly revision: number;
}

export interface ScheduleOptions {
  readonly clock: Clock;
  /** Returns a number from 0 to below 1. */
  readonly random: () => number;
  readonly settings: BackupSettings;
  readonly keys: KeyFile;
  readonly record: SharedRecord;
  readonly log: Logger;
  /** Returns this server's current membership, or undefined while the server is not a member. */
  readonly member: () => ScheduledMember | undefined;
  /** Asks the other members for their backup status. No answer is older than the call. */
  readonly askPeers: () => Promise<PeerBackups[]>;
  /** Resolves with true when this member has every write that was acknowledged before the call. */
  readonly catchUp: () => Promise<boolean>;
  /** Rejects if this member cannot list the storage. */
  readonly tryStorage: () => Promise<void>;
  /** Acts as the backup member for as long as this member can. `begun` is called at once with the new backup member. */
  readonly runShift: (shift: Shift, begun: (backupMember: ShownBackupMember) => void) => Promise<void>;
  /** The incarnation that the cluster must get before this member saves, after `--force-new-cluster`. */
  readonly newIncarnation?: string | undefined;
  /** The longest time between two checks of the storage. Only tests set it. */
  readonly checkMsMax?: number | undefined;
}

/** The approximate interval at which a member checks whether the cluster has a backup member. */
const lookMs = 500;
/** While the cluster has a backup member, the other members check only this many times in each of its rounds. */
const looksPerRound = 3;
/** The leader becomes the backup member only after this many checks in a row have found no follower in that role. */
const leaderPatience = 6;
/** Before a cluster's first unencrypted backup, a member waits this many storage checks for voters that do not answer. */
const silentVoterChecks = 3;
const defaultCheckMsMax = 20_000;
const retryMsMin = 2_000;

/** Decides when this member is the backup member, and reports on the backups. DESIGN.md has the rules. */
export class BackupSchedule {
  readonly #options: ScheduleOptions;
  readonly #startedAtMs: number;
  #awaitsVotersUntilMs: number | undefined;
  readonly #checkMs: number;
  #last: ReturnType<typeof lastBackupOf>;
  /** The latest progress that any member has reported through `Shift.saved`. */
  #saved: { readonly revision: number; readonly atMs: number } | undefined;
  /** The roles of the other backup members, as of the last time that the peers were asked. */
  #others: readonly BackupMemberRole[] = [];
  /** The answers of the other voters, as of the last time that the peers were asked. */
  #voters: readonly VoterAnswer[] = [];
  #shift: Claim | undefined;
  #newIncarnation: string | undefined;
  #idleLooks = 0;
  #failures = 0;
  /** Set from a failed shift until some member saves. `retryAtMs` is on the monotonic clock. */
  #trouble: { readonly problem: string; readonly retryAtMs: number } | undefined;
  readonly #backoff = new Backoff(retryMsMin, retryMsMax);
  readonly #scope: Scope;

  constructor(options: ScheduleOptions) {
    this.#options = options;
    this.#startedAtMs = options.clock.monotonicMs();
    this.#checkMs = Math.min(
      options.checkMsMax ?? defaultCheckMsMax,
      Math.ceil(options.settings.everyMs / 4),
    );
    this.#newIncarnation = options.newIncarnation;
    this.#scope = new Scope(options.clock);
    new Task(this.#scope, () => this.#lookNow()).start(this.#pauseMs());
  }

  get status(): BackupStatus {
    const { clock, settings, keys, record, member } = this.#options;
    const [{ continuousMs }, backupMember] = [settings, this.#shift?.backupMember];
    this.#learn([]);
    const [last, saved] = [this.#last, isBroken(record.value) ? undefined : this.#saved];
    const ageMs = last === undefined ? clock.monotonicMs() - this.#startedAtMs : clock.wallMs() - last.timeMs;
    const lagMs = Math.ceil(clock.monotonicMs() - (saved?.atMs ?? this.#startedAtMs));
    const problem =
      backupMember?.problem ??
      (backupMember?.role === "saving" ? undefined : this.#trouble?.problem) ??
      (member() && keyErrorOf(keys, this.#voters, record));
    const role = this.#shift && (backupMember?.role ?? "starting");
    return {
      to: settings.to,
      everyMs: settings.everyMs,
      ...(last && { last: last.name }),
      ageMs: Math.max(0, Math.round(ageMs)),
      isRunning:
        role !== undefined &&
        role !== "relieved" &&
        (continuousMs !== undefined || backupMember?.isBackingUp !== false),
      failures: this.#failures,
      ...(problem !== undefined && { problem }),
      ...(continuousMs !== undefined && { continuousMs, lagMs }),
      ...(saved && { savedRevision: saved.revision }),
      ...(role && { saver: role }),
      ...(keys.publicKey !== undefined && { publicKey: keys.publicKey }),
      ...(lacksKey(keys, this.#voters, record) && { lacksKey: true }),
      ...(backupMember?.rotationProblem !== undefined && { rotationProblem: backupMember.rotationProblem }),
      ...this.#recordStatus,
    };
  }

  stop(): void {
    this.#scope.close();
  }

  get #recordStatus(): Partial<BackupStatus> {
    const { clock, settings, record } = this.#options;
    const [{ publicKey, gaps, gap, fork, test, passed }, { testEveryMs = defaultTestEveryMs }] = [
      record.value,
      settings,
    ];
    const ageOf = ({ timeMs }: { readonly timeMs: number }) =>
      Math.max(0, Math.round(clock.wallMs() - timeMs));
    return {
      ...(publicKey !== undefined && { encryptedWith: publicKey }),
      gaps,
      ...(gap && { gap: gap.problem, gapAgeMs: ageOf(gap) }),
      ...(fork && { fork: fork.problem, forkAgeMs: ageOf(fork) }),
      ...(testEveryMs > 0 && {
        testEveryMs,
        ...(passed && { testAgeMs: ageOf(passed), testDurationMs: passed.durationMs }),
        ...(test?.outcome === "failed" && { testFailure: test.problem }),
        ...(test?.outcome === "skipped" && { testSkipped: test.problem }),
      }),
    };
  }

  #pauseMs(): number {
    const ms = Math.max(lookMs, this.#others.length > 0 ? this.#roundMs / looksPerRound : 0);
    return Math.round(ms * (0.5 + this.#options.random()));
  }

  async #lookNow(): Promise<number> {
    await this.#look().catch((error: unknown) => this.#giveWay(error));
    this.#shift = undefined;
    return this.#pauseMs();
  }

  async #look(): Promise<void> {
    const { clock, member, catchUp, runShift, tryStorage, record } = this.#options;
    if (member() === undefined) return;
    await this.#beginIncarnation();
    const peers = await this.#askPeers();
    if (!this.#isLeftToMe()) return;
    const hasHelp = peers.some(({ problem }) => problem === undefined);
    if (member()?.isLeader && hasHelp && ++this.#idleLooks < leaderPatience) return;
    if (clock.monotonicMs() < (this.#trouble?.retryAtMs ?? 0) || !(await catchUp())) return;
    if (this.#others.length > 0) {
      // A failing backup member has changes in its spool. Relieve it only if the storage works here, and still fails there.
      await tryStorage();
      if (!(await this.#scope.sleep(2 * this.#roundMs + lookMs))) return;
    }
    // Claim first, then ask. If two members claim at the same time, at least one of them sees the other's claim.
    const hadFailing = this.#others.includes("failing");
    const claim: Claim = {};
    this.#shift = claim;
    await this.#askPeers();
    if (!this.#isLeftToMe() || this.#scope.isClosed || (!hadFailing && this.#others.includes("failing")))
      return;
    this.#idleLooks = 0;
    await record.catchUp();
    await runShift(this.#shiftOf(claim), (backupMember) => {
      claim.backupMember = backupMember;
    });
  }

  async #beginIncarnation(): Promise<void> {
    const { record, log } = this.#options;
    const incarnation = this.#newIncarnation;
    if (incarnation === undefined) return;
    await record.update(begunAnew, incarnation);
    this.#newIncarnation = undefined;
    log(
      "info",
      `after --force-new-cluster, the backups go on as incarnation ${incarnation}; no earlier one is removed`,
    );
  }

  #shiftOf(claim: Claim): Shift {
    const { keys, record, settings } = this.#options;
    return {
      continuousMs: settings.continuousMs,
      checkMs: this.#checkMs,
      found: (name) => this.#learn([name]),
      saved: (revision, atMs) => this.#noteSaved(revision, atMs),
      failed: (problem, pauseMs) => this.#failed(problem, pauseMs),
      otherBackupMembers: async () => {
        await this.#askPeers();
        if (claim.backupMember?.role === "saving") this.#trouble = undefined;
        if (keyErrorOf(keys, this.#voters, record) !== undefined) claim.backupMember?.finish();
        return this.#others;
      },
    };
  }

  get #roundMs(): number {
    return Math.min(this.#checkMs, this.#options.settings.continuousMs ?? Infinity);
  }

  async #askPeers(): Promise<BackupStatus[]> {
    const { clock, askPeers } = this.#options;
    // Count from before the request, so that the lag does not shrink as members pass it around.
    const askedAtMs = clock.monotonicMs();
    const answers = await askPeers();
    const peers = answers.flatMap(({ status }) => (typeof status === "object" ? status : []));
    for (const { savedRevision, lagMs } of peers)
      if (savedRevision !== undefined && lagMs !== undefined)
        this.#noteSaved(savedRevision, askedAtMs - lagMs);
    this.#learn(peers.map(({ last }) => last));
    this.#others = peers.flatMap(({ saver }) => (saver as BackupMemberRole | undefined) ?? []);
    if (this.#others.includes("saving")) this.#trouble = undefined;
    await this.#agreeOnKey(answers).catch(() => {});
    return peers;
  }

  async #agreeOnKey(answers: readonly PeerBackups[]): Promise<void> {
    const { keys, record, member, log } = this.#options;
    this.#voters = answers.filter(({ isVoter }) => isVoter).map(({ status }) => status);
    if (!(await agreeOnKey(keys, this.#voters, record, member))) return;
    const { publicKey } = record.value;
    if (publicKey !== undefined) log("info", `new backups are encrypted with ${publicKey}`);
    else log("warn", "new backups are not encrypted, because no voter has backup.keyFile any more");
  }

  #isLeftToMe(): boolean {
    const { clock, keys, record } = this.#options;
    const { writerCount, publicKey } = record.value;
    // After a restore, only the configurations of the voters say that the backups were encrypted.
    const mayMissKey = writerCount === 0 && publicKey === undefined && this.#voters.includes("silent");
    if (mayMissKey) {
      this.#awaitsVotersUntilMs ??= clock.monotonicMs() + silentVoterChecks * this.#checkMs;
      if (clock.monotonicMs() < this.#awaitsVotersUntilMs) return false;
    }
    const isFree = this.#others.every((role) => role === "failing" || role === "relieved");
    if (!isFree) this.#idleLooks = 0;
    return isFree && keyErrorOf(keys, this.#voters, record) === undefined;
  }

  #noteSaved(revision: number, atMs: number): void {
    if (atMs >= (this.#saved?.atMs ?? -Infinity)) this.#saved = { revision, atMs };
  }

  /**
   * Updates the last known backup from `names`. Drops a backup that is corrupt, or is dated in the future after a clock
   * jump.
   */
  #learn(names: readonly (string | undefined)[]): void {
    const { clock, member, record } = this.#options;
    const cluster = member();
    if (cluster === undefined) return;
    const sound = [this.#last?.name, ...names].filter((name = "") => !record.value.damaged.includes(name));
    this.#last = lastBackupOf(sound, cluster, clock.wallMs());
  }

  #giveWay(error: unknown): void {
    const { clock, settings } = this.#options;
    // Back off longer after a failed full backup, because a takeover is cheap to retry and a full backup is not.
    const pauseMsMax = error instanceof NoChain ? retryMsMax : Math.max(retryMsMin, this.#roundMs);
    if (this.#trouble === undefined) this.#backoff.reset();
    const pauseMs = this.#backoff.next(Math.min(pauseMsMax, settings.everyMs));
    this.#trouble = { problem: messageOf(error), retryAtMs: clock.monotonicMs() + pauseMs };
    this.#failed(this.#trouble.problem, pauseMs);
  }

  #failed(problem: string, pauseMs: number): void {
    if (this.#scope.isClosed) return;
    this.#failures++;
    this.#options.log(
      "warn",
      `the backup failed, and is tried again in ${formatDuration(pauseMs)}: ${problem}`,
    );
  }
}
