import type { LogLevel } from "../../config/config.ts";
import type { ChangeFeed } from "../../kv/history/change-feed.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { type ClusterName, formatBackupName, lastBackupOf } from "../backup-name.ts";
import type { JobHost } from "./backup-job.ts";
import type { JobResult, Shift } from "./backup-schedule.ts";
import type { ChainTip } from "./chain-writer.ts";
import { type ChainParts, OpenChain } from "./open-chain.ts";

export interface SaverOptions extends ChainParts {
  readonly cluster: ClusterName;
  readonly everyMs: number;
  readonly continuousMs: number;
  readonly shift: Shift;
  readonly log: (level: LogLevel, line: string) => void;
  /** Resolves with true when this member has every write that was acknowledged before the call. */
  readonly catchUp: () => Promise<boolean>;
  /** Makes a full backup. It removes old ones only after `beginChain` has resolved. */
  readonly runJob: (beginChain: JobHost["beginChain"]) => Promise<JobResult>;
}

/**
 * One member's shift of the continuous backup. It saves the changes in rounds, and makes the full backups beside them. The
 * old chain goes on until the new one has its first increment, so the two overlap.
 */
export class ChangeSaver {
  readonly #options: SaverOptions;
  #chain: OpenChain | undefined;
  /** While a full backup is made: the feed for its chain, which holds what compactions discard meanwhile. */
  #nextFeed: ChangeFeed | undefined;
  /** A full backup that waits for its first increment. */
  #next: ({ readonly tip: ChainTip } & PromiseWithResolvers<string | undefined>) | undefined;
  #isJobRunning = false;
  /** On the monotonic clock. */
  #retryAtMs = 0;
  #isEnding = false;
  /** Ends the pause after the present round. */
  #woken = Promise.withResolvers<void>();

  constructor(options: SaverOptions) {
    this.#options = options;
  }

  /** Resolves when another member should go on, or after `finish`. Rejects if changes cannot be saved. */
  async run(): Promise<void> {
    try {
      await this.#takeOver();
      while (await this.#round());
    } finally {
      this.#isEnding = true;
      this.#chain?.close();
      this.#nextFeed?.close();
    }
  }

  /** Ends the shift after one more round. */
  finish(): void {
    this.#isEnding = true;
    this.#wake();
  }

  async #takeOver(): Promise<void> {
    const { clock, cluster, source, writer, shift, log } = this.#options;
    const tip = await writer.findTip(cluster, clock.wallMs());
    if (tip === undefined) return;
    this.#chain = new OpenChain(tip, source.openFeed(this.#wake), this.#options);
    const name = formatBackupName(tip.full);
    shift.backedUp({ name });
    log("info", `continues the chain of ${name} after revision ${tip.revision}`);
  }

  /** Returns whether another round follows. */
  async #round(): Promise<boolean> {
    const { clock, catchUp, shift, continuousMs } = this.#options;
    const [beganMs, isLast] = [clock.monotonicMs(), this.#isEnding];
    this.#woken = Promise.withResolvers();
    // Also a member without a quorum saves what it has, which may be the last writes of a lost cluster.
    const isCurrent = await catchUp();
    // A full backup that ends during this round waits for the next one, in which the old chain catches up with it.
    const hasNext = this.#next !== undefined;
    await this.#continueChain();
    if (hasNext) await this.#beginChain();
    if (!isCurrent || isLast) return false;
    if (this.#chain !== undefined) shift.saved(this.#chain.tip.revision, beganMs);
    if (this.#isJobDue) void this.#backUp();
    void shift.isAlone().then((isAlone) => isAlone || this.finish());
    const timer = clock.after(
      Math.max(0, Math.ceil(beganMs + continuousMs - clock.monotonicMs())),
      this.#wake,
    );
    await this.#woken.promise;
    timer.cancel();
    return true;
  }

  async #continueChain(): Promise<void> {
    const chain = this.#chain;
    if (chain === undefined) return;
    try {
      await chain.save();
    } catch (error) {
      if (!(error instanceof KvraftError) || error.code !== "COMPACTED") throw error;
      const name = formatBackupName(chain.tip.full);
      this.#options.log(
        "warn",
        `the chain of ${name} ends, and a full backup begins a new one: ${error.message}`,
      );
      chain.close();
      this.#chain = undefined;
    }
  }

  async #beginChain(): Promise<void> {
    const [next, feed] = [this.#next, this.#nextFeed];
    if (next === undefined || feed === undefined) return;
    this.#next = this.#nextFeed = undefined;
    const chain = new OpenChain(next.tip, feed, this.#options);
    try {
      await chain.save();
    } catch (error) {
      chain.close();
      return next.resolve(messageOf(error));
    }
    this.#chain?.close();
    this.#chain = chain;
    next.resolve(undefined);
  }

  get #isJobDue(): boolean {
    const { clock, cluster, everyMs } = this.#options;
    if (this.#isJobRunning || this.#isEnding || clock.monotonicMs() < this.#retryAtMs) return false;
    const last =
      this.#chain && lastBackupOf([formatBackupName(this.#chain.tip.full)], cluster, clock.wallMs());
    return last === undefined || clock.wallMs() - last.timeMs >= everyMs;
  }

  async #backUp(): Promise<void> {
    const { source, runJob, shift } = this.#options;
    this.#isJobRunning = true;
    this.#nextFeed = source.openFeed(() => {});
    try {
      shift.backedUp(await runJob(this.#offer));
    } catch (error) {
      if (!this.#isEnding) this.#retryAtMs = shift.failed(error);
      // Without a chain this member saves nothing, so it makes way for another one.
      if (this.#chain === undefined) this.finish();
    } finally {
      this.#nextFeed?.close();
      this.#next = this.#nextFeed = undefined;
      this.#isJobRunning = false;
    }
  }

  readonly #offer = (tip: ChainTip): Promise<string | undefined> => {
    this.#next = { tip, ...Promise.withResolvers<string | undefined>() };
    this.#wake();
    return this.#next.promise;
  };

  readonly #wake = (): void => this.#woken.resolve();
}
