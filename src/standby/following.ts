import { compactCommand } from "../kv/command.ts";
import type { RoleRecord } from "../kv/standby/role-record.ts";
import { KvraftError } from "../lib/error.ts";
import type { Trouble } from "../lib/standby-status.ts";
import { halt } from "./admission.ts";
import { Duty } from "./duty.ts";
import { type StandbyHost, withoutAttempt } from "./host.ts";
import { Mirror } from "./mirror.ts";
import {
  type FeedBatch,
  type FeedReader,
  otherIdentity,
  type SourceError,
  type SourceMoment,
  type SourceState,
  type StandbySource,
} from "./source.ts";
import { SourceBarrier } from "./source-barrier.ts";
import type { SpooledFeed } from "./spooled-feed.ts";

const divergedPauseMs = 2_000;

/** The duty of a standby's leader: it pulls the source's changes, and becomes the primary when they end at its own fence. */
export class Following extends Duty {
  readonly barrier: SourceBarrier;
  /** When the state last had all of the source, on this process's monotonic clock. */
  currentAtMs: number | undefined;
  readonly #source: StandbySource | undefined;
  readonly #reader: FeedReader;
  #spooled: SpooledFeed | undefined;
  #feed: Pick<SpooledFeed, "next" | "close"> | undefined;
  #bridgeMs: number;
  #wallOffsetMs: number | undefined;

  /** `spooled` has the changes that came during the seed. */
  constructor(
    host: StandbyHost,
    source: StandbySource | undefined,
    reader: FeedReader,
    spooled?: SpooledFeed,
  ) {
    super(host);
    this.#source = source;
    this.#reader = reader;
    this.#spooled = spooled;
    this.#bridgeMs = host.replica.machine.progress.bridgeMs;
    this.barrier = new SourceBarrier(host.env.clock, async () => {
      const present = await this.#known.present();
      const problem = problemOfSource(this.#record, present);
      if (problem !== undefined) throw problem;
      return present.mark;
    });
  }

  /** The wall time of the source, if its feed has told it. */
  get sourceWallMs(): number | undefined {
    const offsetMs = this.#wallOffsetMs;
    return offsetMs === undefined ? undefined : this.host.env.clock.monotonicMs() + offsetMs;
  }

  override stop(): void {
    super.stop();
    this.#feed?.close();
    this.#spooled?.close();
    this.barrier.close("The leader or the role of the standby has changed");
  }

  protected async step(): Promise<number> {
    await this.host.catchUp();
    if (this.#record.withdrawn.length > 0 && this.#spooled === undefined && !this.isOver)
      await this.#liftWithdrawn((await this.#known.describe()).fences);
    if (this.isOver || this.#record.trouble?.kind === "diverged") return divergedPauseMs;
    const { revision, progress } = this.host.replica.machine;
    const from = { clusterId: this.#record.other!.clusterId, revision, position: progress.position };
    const feed = this.#spooled ?? this.#known.openFeed(from, this.#reader);
    const mirror = new Mirror(this.host);
    [this.#feed, this.#spooled] = [feed, undefined];
    try {
      for (let batch = await feed.next(); batch !== undefined && !this.isOver; batch = await feed.next())
        await this.#add(mirror, batch);
    } finally {
      feed.close();
      await mirror.finish();
    }
    return 0;
  }

  /** A standby that halts gives up its promotion, so that the source does not stay fenced. */
  protected override report(trouble: Trouble | undefined): Promise<void> {
    if (this.#record.trouble?.kind === "diverged") return Promise.resolve();
    if (trouble === undefined || trouble.kind === "unreachable" || this.#record.attempt === undefined)
      return super.report(trouble);
    return this.change((record) => ({ trouble, epoch: record.epoch + 1, ...withoutAttempt(record) }));
  }

  get #record(): RoleRecord {
    return this.host.replica.machine.role;
  }

  get #known(): StandbySource {
    if (this.#source !== undefined) return this.#source;
    throw halt(
      "its leader lacks the setting standby.of",
      `set it to ${this.#record.other?.address} on all servers`,
    );
  }

  #add(mirror: Mirror, batch: FeedBatch): Promise<void> {
    const { current, clusterId } = batch;
    this.#wallOffsetMs = batch.wallOffsetMs ?? this.#wallOffsetMs;
    // A source that has handed over to another cluster lacks the newest writes itself.
    const isCurrent =
      current !== undefined && problemOfSource(this.#record, { ...current, clusterId }) === undefined;
    const currency = isCurrent
      ? { atMs: current.atMs, bridgeMs: current.bridgeMs ?? this.#bridgeMs }
      : undefined;
    return mirror.add(batch, currency, () => {
      if (batch.reachesMark) this.barrier.advance(batch.mark);
      this.currentAtMs = currency?.atMs ?? this.currentAtMs;
      return current && this.#reached(current, clusterId);
    });
  }

  /** Called when the state has all of the source at that moment. */
  async #reached(moment: SourceMoment, clusterId: string): Promise<void> {
    if (this.isOver || this.#record.epoch !== this.epoch) return;
    await this.#liftWithdrawn(moment.fences);
    const problem = problemOfSource(this.#record, { ...moment, clusterId });
    if (problem !== undefined) throw problem;
    this.succeeded();
    const address = this.host.config.standby!.of;
    await this.change(({ attempt, trouble, other }) => {
      if (attempt !== undefined && moment.fences.includes(attempt))
        return { role: "primary", trouble: undefined };
      if (trouble === undefined && other!.address === address) return undefined;
      return { trouble: undefined, other: { ...other!, address } };
    });
    await this.#compact(moment.compactRevision);
  }

  async #liftWithdrawn(fences: readonly string[]): Promise<void> {
    for (const fence of fences) if (this.#record.withdrawn.includes(fence)) await this.#known.lift(fence);
  }

  async #compact(upTo: number): Promise<void> {
    const { machine, time } = this.host.replica;
    const revision = Math.min(upTo, machine.revision);
    if (revision <= machine.compactRevision || this.#record.role !== "following") return;
    try {
      this.#bridgeMs = Math.max(1, time.leaseMs - machine.timeOf(revision));
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
    }
    await this.host.propose(compactCommand(revision, 0));
  }
}

/** Says so if the source may lack acknowledged writes, or is not the one of this standby. */
export function problemOfSource(
  { other, attempt, withdrawn }: RoleRecord,
  { clusterId, role, fences }: Pick<SourceState, "clusterId" | "role" | "fences">,
): SourceError | undefined {
  if (other === undefined) return halt("its role has changed", "ask again");
  const { address, kind } = other;
  if (clusterId !== other.clusterId) return otherIdentity(address, clusterId, other.clusterId);
  if (role === "following")
    return halt(`its source ${address} is a standby itself`, "seed it again from the primary");
  const foreign = fences.find((fence) => fence !== attempt && !withdrawn.includes(fence));
  if (foreign === undefined) return undefined;
  return kind === "etcd"
    ? halt(
        `its source ${address} has the alarm CORRUPT of member ${foreign}, ` +
          "so it is damaged, or another standby has fenced it",
        'it goes on when that is mended or aborted ("etcdctl alarm list" shows it)',
      )
    : halt(
        `another standby has fenced its source ${address}`,
        "it goes on if that promotion is aborted; otherwise seed it again from the new primary",
      );
}
