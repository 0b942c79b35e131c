import { KvraftError } from "../lib/error.ts";
import type { Trouble } from "../lib/standby-status.ts";
import { roundedAge } from "../lib/text.ts";
import { compactCommand } from "../wire/command.ts";
import type { RoleRecord } from "../wire/standby/role-record.ts";
import { halt } from "./admission.ts";
import { asPrimary, type StandbyHost, withoutAttempt } from "./host.ts";
import { LeaderTask } from "./leader-task.ts";
import { Mirror } from "./mirror.ts";
import type { Reachability } from "./reachability.ts";
import {
  type FeedBatch,
  type FeedReader,
  LastingHalt,
  OtherIdentity,
  otherIdentity,
  replacedSource,
  type SourceError,
  type SourceMoment,
  type SourceState,
  type StandbySource,
  unfollowableSuccessor,
} from "./source.ts";
import { SourceBarrier } from "./source-barrier.ts";
import type { SpooledFeed } from "./spooled-feed.ts";
import { continuesHistory, isSuccessor } from "./successor.ts";

/** The largest tolerated clock skew between the two clusters. After a promotion, keys expire early or late by the skew. */
const clocksApartMsMax = 5_000;
const divergedPauseMs = 2_000;
/** A promotion that has not fenced the source is given up when no request has asked for it for this long. */
const unfencedMsMax = 10_000;

/**
 * The leader task of a standby. The task pulls the source's changes, and makes the cluster the primary when the changes end
 * at the fence of this standby's own promotion.
 */
export class Following extends LeaderTask {
  readonly barrier: SourceBarrier;
  /** The last time at which the standby had all of the source's writes, on this process's monotonic clock. */
  currentAtMs: number | undefined;
  readonly #source: StandbySource | undefined;
  readonly #reader: FeedReader;
  #spooled: SpooledFeed | undefined;
  #feed: Pick<SpooledFeed, "next" | "close"> | undefined;
  #bridgeMs: number;
  #wallOffsetMs: number | undefined;
  /** The number of requests that work on the promotion, and the time when the last request ended or this task began. */
  #requests = 0;
  #wantedAtMs: number;
  /** The id of a successor of the source whose history does not continue the standby's. */
  #unfollowable: string | undefined;
  #halt: LastingHalt | undefined;

  /** `spooled` holds the changes that arrived while the standby was being seeded. */
  constructor(
    host: StandbyHost,
    reachability: Reachability,
    source: StandbySource | undefined,
    reader: FeedReader,
    spooled?: SpooledFeed,
  ) {
    super(host, reachability);
    this.#wantedAtMs = host.env.clock.monotonicMs();
    this.#source = source;
    this.#reader = reader;
    this.#spooled = spooled;
    this.#bridgeMs = host.replica.machine.progress.bridgeMs;
    this.barrier = new SourceBarrier(this.scope, async () => {
      const present = await this.#known.present();
      const problem = problemOfSource(this.record, present);
      if (problem !== undefined) throw problem;
      return present.mark;
    });
    this.scope.onClose(() => (this.#spooled ?? this.#feed)?.close());
  }

  override get warnings(): readonly string[] {
    const { warnings = [], obstacle } = this.#source ?? {};
    const clocks = problemOfClocks(this.host.replica.time.wallMs, this.#sourceWallMs);
    return [...warnings, obstacle, clocks].filter((text) => text !== undefined);
  }

  /** Keeps a promotion that has not fenced the source from being given up while a request works on it. */
  holdAttempt(): Disposable {
    this.#requests++;
    return {
      [Symbol.dispose]: () => {
        this.#requests--;
        this.#wantedAtMs = this.host.env.clock.monotonicMs();
      },
    };
  }

  protected async step(): Promise<number> {
    await this.host.catchUp();
    if (this.record.withdrawn.length > 0 && this.#spooled === undefined && !this.scope.isClosed)
      await this.#liftWithdrawn(await this.#known.describe());
    if (this.scope.isClosed || this.record.trouble?.kind === "diverged") return divergedPauseMs;
    if (await this.#halt?.persists()) throw this.#halt;
    this.#halt = undefined;
    const { revision, progress } = this.host.replica.machine;
    const from = { clusterId: this.record.other!.clusterId, revision, position: progress.position };
    const feed = this.#spooled ?? this.#known.openFeed(from, this.#reader);
    const mirror = new Mirror(this.host);
    [this.#feed, this.#spooled] = [feed, undefined];
    try {
      for (
        let batch = await feed.next();
        batch !== undefined && !this.scope.isClosed;
        batch = await feed.next()
      ) {
        // Compact first: a standby with a full disk may refuse the batch, and would then never reach the compaction.
        if (this.host.replica.space.isFull && batch.clusterId === from.clusterId)
          await this.#compact(batch.current?.compactRevision ?? (await this.#known.compactRevision()));
        await this.#add(mirror, batch);
      }
    } catch (error) {
      if (error instanceof LastingHalt) this.#halt = error;
      if (!(error instanceof OtherIdentity)) throw error;
      await mirror.finish();
      await this.#followSuccessor(error);
    } finally {
      feed.close();
      await mirror.finish();
      // A standby that catches up on a tight disk is interrupted at each flush. Its pauses must not grow meanwhile.
      if (this.host.replica.machine.revision > revision) this.succeeded();
    }
    return 0;
  }

  /** Commits the error. A standby that halts also gives up its promotion, so that the source does not stay fenced. */
  protected override report(trouble: Trouble | undefined): Promise<void> {
    if (this.record.trouble?.kind === "diverged") return Promise.resolve();
    if (trouble === undefined || trouble.kind === "unreachable" || this.record.attempt === undefined)
      return super.report(trouble);
    return this.change((record) => ({ trouble, epoch: record.epoch + 1, ...withoutAttempt(record) }));
  }

  /** The source's wall time, or undefined if the feed has not reported it. */
  get #sourceWallMs(): number | undefined {
    const offsetMs = this.#wallOffsetMs;
    return offsetMs === undefined ? undefined : this.host.env.clock.monotonicMs() + offsetMs;
  }

  get #known(): StandbySource {
    if (this.#source !== undefined) return this.#source;
    throw halt(
      "its leader lacks the setting standby.of",
      `set it to ${this.record.other?.address} on all servers`,
    );
  }

  /**
   * Makes the cluster at `standby.of` the new source, if that cluster has replaced the old source and continues the
   * standby's history. Otherwise throws.
   */
  async #followSuccessor(mismatch: SourceError): Promise<void> {
    const found = await this.#known.describe();
    const { other, epoch } = this.record;
    if (epoch !== this.epoch) return;
    const [{ clusterId }, { of }] = [found, this.host.config.standby!];
    if (clusterId === other!.clusterId) throw mismatch;
    if (!isSuccessor(found, other!.clusterId))
      throw found.record?.epoch === 0 ? replacedSource(of, clusterId, other!.clusterId) : mismatch;
    const mayFollow = other!.kind === "kvraft" && this.#unfollowable !== clusterId;
    if (!mayFollow || !(await continuesHistory(this.host, this.#known, this.scope))) {
      this.#unfollowable = clusterId;
      throw unfollowableSuccessor(of, clusterId, other!.address);
    }
    // The stored position refers to the old source's log, so forget the position before the source changes.
    await new Mirror(this.host).forgetPosition();
    await this.change((record) => ({
      epoch: record.epoch + 1,
      other: { kind: "kvraft", clusterId, address: of },
      trouble: undefined,
      ...withoutAttempt(record),
    }));
  }

  #add(mirror: Mirror, batch: FeedBatch): Promise<void> {
    const { current, clusterId } = batch;
    this.#wallOffsetMs = batch.wallOffsetMs ?? this.#wallOffsetMs;
    // A source that has handed over to another cluster lacks the newest writes itself.
    const isCurrent =
      current !== undefined && problemOfSource(this.record, { ...current, clusterId }) === undefined;
    const freshness = isCurrent
      ? { atMs: current.atMs, bridgeMs: current.bridgeMs ?? this.#bridgeMs }
      : undefined;
    return mirror.add(batch, freshness, () => {
      if (batch.reachesMark) this.barrier.advance(batch.mark);
      this.currentAtMs = freshness?.atMs ?? this.currentAtMs;
      return current && this.#reached(current, clusterId);
    });
  }

  /** Called when the standby has applied all writes that the source had at `moment`. */
  async #reached(moment: SourceMoment, clusterId: string): Promise<void> {
    if (this.scope.isClosed || this.record.epoch !== this.epoch) return;
    await this.#liftWithdrawn(moment);
    const problem = problemOfSource(this.record, { ...moment, clusterId });
    if (problem !== undefined) throw problem;
    this.succeeded();
    const address = this.host.config.standby!.of;
    const isUnwanted =
      moment.role === "primary" && this.#requests === 0 && moment.atMs - this.#wantedAtMs > unfencedMsMax;
    if (isUnwanted && this.record.attempt !== undefined)
      this.host.log(
        "warn",
        "the promotion is given up, because it has not fenced the source and nobody waits for it",
      );
    await this.change((record) => {
      const { attempt, trouble, other, epoch } = record;
      if (attempt !== undefined && moment.fences.includes(attempt))
        return asPrimary(this.host, record, false);
      if (attempt !== undefined && isUnwanted)
        return { epoch: epoch + 1, trouble: undefined, ...withoutAttempt(record) };
      if (trouble === undefined && other!.address === address) return undefined;
      return { trouble: undefined, other: { ...other!, address } };
    });
    await this.#compact(moment.compactRevision);
  }

  /** Lifts the fences of aborted promotions. An interrupted fence or lift may have left only the alarm NOSPACE at etcd. */
  async #liftWithdrawn(found: Pick<SourceState, "fences" | "spaceAlarms">): Promise<void> {
    for (const fence of withdrawnAt(this.record, found)) await this.#known.lift(fence);
  }

  async #compact(upTo: number): Promise<void> {
    const { machine, time } = this.host.replica;
    const revision = Math.min(upTo, machine.revision);
    if (revision <= machine.compactRevision || this.record.role !== "following") return;
    try {
      this.#bridgeMs = Math.max(1, time.leaseMs - machine.timeOf(revision));
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
    }
    await this.host.propose(compactCommand(revision, 0));
  }
}

/** Returns the ids of the aborted promotion attempts whose fences the source still has. */
export function withdrawnAt(
  { withdrawn }: RoleRecord,
  { fences, spaceAlarms = [] }: Pick<SourceState, "fences" | "spaceAlarms">,
): string[] {
  return withdrawn.filter((attempt) => fences.includes(attempt) || spaceAlarms.includes(attempt));
}

/** Returns an error if the cluster `found` is not this standby's source, or may lack acknowledged writes. */
export function problemOfSource(
  { other, attempt, withdrawn }: RoleRecord,
  found: Pick<SourceState, "clusterId" | "role" | "fences" | "other">,
): SourceError | undefined {
  if (other === undefined) return halt("its role has changed", "ask again");
  const { address, kind } = other;
  if (found.clusterId !== other.clusterId) return otherIdentity(address, found.clusterId, other.clusterId);
  const toSuccessor = `set standby.of to ${found.other?.address ?? "the new primary"}, and restart the standby's servers`;
  if (found.role === "following") return halt(`its source ${address} is a standby itself`, toSuccessor);
  const foreign = found.fences.find((fence) => fence !== attempt && !withdrawn.includes(fence));
  if (foreign === undefined) return undefined;
  return kind === "etcd"
    ? halt(
        `its source ${address} has the alarm CORRUPT of member ${foreign}, ` +
          "so it is corrupt, or another standby has fenced it",
        'it goes on when that is fixed or aborted ("etcdctl alarm list" shows it)',
      )
    : halt(
        `another standby has fenced its source ${address}`,
        `it goes on if that promotion is aborted; otherwise ${toSuccessor}`,
      );
}

export function problemOfClocks(ownMs: number, sourceMs: number | undefined): string | undefined {
  const apartMs = sourceMs === undefined ? 0 : Math.abs(ownMs - sourceMs);
  if (apartMs <= clocksApartMsMax) return undefined;
  return (
    `The two clusters' clocks are ${roundedAge(apartMs)} apart, so keys would expire at the wrong time after a ` +
    "promotion; correct them"
  );
}
