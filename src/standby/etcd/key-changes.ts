import type { FeedStart } from "../../api/calls/feed.ts";
import type { StateChange } from "../../wire/history/state-change.ts";
import { divergence } from "../source.ts";
import type { RevisionStreams, StreamStart } from "./catch-up/catch-up.ts";
import type { EtcdMembers } from "./etcd-members.ts";
import { type EtcdState, isCompacted, stateOf } from "./etcd-state.ts";
import { compactedBeyond, type RevisionStream } from "./key-watch.ts";
import type { MemberLink } from "./member-link.ts";
import { digestOf, type KeyChange, putsOfDigest, type WholeRevision } from "./revisions.ts";

const batchBytesMax = 2 * 1024 * 1024;
/** The size that a change counts for in a batch, in addition to its key and value. */
const changeBytes = 256;
/** Catching up creates several times its size in garbage, so a garbage collection runs after this many full batches. */
const collectEveryBatches = 16;
/** The event loop runs after this many steps of a long revision. */
const stepsPerIteration = 8;
/** From this version on, a compaction keeps the deletions of its own revision. */
const wholeCompactionMinor = 6;

/** Turns one watch into gapless batches of revisions, and checks that they continue the standby's history. */
export class KeyChanges {
  readonly watch: RevisionStream;
  /** etcd's state just before the watch began. */
  readonly state: EtcdState;
  /** The last revision that was taken completely, and its digest. */
  revision: number;
  digest: number;
  /** Whether etcd is known to have the standby's history. */
  isProven: boolean;
  readonly #members: EtcdMembers;
  readonly #collect: (() => void) | undefined;
  #fullBatches = 0;
  /** True until the watch has repeated the standby's last revision, with which it begins so that the two can be compared. */
  #awaitsRepetition: boolean;
  readonly #compactedAt: number | undefined;
  /** The revision that comes next, and how many of its changes were taken. */
  #next: WholeRevision | undefined;
  #taken = 0;

  /** Rejects with a SourceError. */
  static open(
    streams: RevisionStreams,
    from: FeedStart | undefined,
    feed: Pick<StreamStart, "mayFetch" | "wake">,
  ): Promise<KeyChanges> {
    return streams.members.askCluster(from?.clusterId, async (link) => {
      const state = await stateOf(link);
      if (from !== undefined) checkNotRestored(from, state);
      const compactedAt = from && (await bridgeableCompactionOf(link, from, state));
      const start = { ...feed, link, state, from: from?.revision ?? state.revision + 1, compactedAt };
      const changes = new KeyChanges(streams, start, from);
      // A compaction at a revision without puts may leave no event to compare, and a watch never sends an empty revision.
      if (!changes.isProven && putsOfDigest(changes.digest) === 0)
        changes.isProven = await changes.#isAtCompaction().catch((error: unknown) => {
          changes.watch.close();
          throw error;
        });
      return changes;
    });
  }

  private constructor(streams: RevisionStreams, start: StreamStart, from: FeedStart | undefined) {
    const { state } = start;
    this.#members = streams.members;
    this.#collect = streams.place.env.collectAll;
    this.#compactedAt = start.compactedAt;
    this.state = state;
    this.revision = from?.revision ?? state.revision;
    this.digest = from?.position.digest ?? 0;
    this.isProven = this.digest === 0;
    this.#awaitsRepetition = from !== undefined;
    this.watch = streams.open(start);
  }

  /** Whether only a part of the next revision was taken. */
  get isWithinRevision(): boolean {
    return this.#taken > 0;
  }

  /** Whether a revision beyond `revisionMax` waits. */
  isHeldAt(revisionMax: number): boolean {
    return this.#taken === 0 && this.#next !== undefined && this.#next.revision > revisionMax;
  }

  get hasMore(): boolean {
    return this.#next !== undefined || this.watch.hasMore;
  }

  /**
   * Returns a batch of changes that begins no revision beyond `revisionMax`. The last part of a split revision is a batch of
   * its own, so that a seed can drop all batches of one revision. Rejects with a SourceError.
   */
  async take(revisionMax: number, untilMs: number): Promise<StateChange[]> {
    const { clock } = this.#members;
    const changes: StateChange[] = [];
    const isRest = this.isWithinRevision;
    let last: WholeRevision | undefined;
    let bytes = 0;
    for (let steps = 0; bytes < batchBytesMax && this.hasMore;) {
      const next = this.#next;
      if (next === undefined) {
        const whole = this.watch.take();
        if (whole === undefined && this.watch.isBusy && ++steps % stepsPerIteration === 0) {
          if (changes.length > 0 || clock.monotonicMs() >= untilMs) break;
          await new Promise<void>((resume) => clock.soon(resume));
        }
        if (whole === undefined) continue;
        if (this.#awaitsRepetition && (await this.#isRepetition(whole))) continue;
        if (whole.revision !== this.revision + 1)
          throw divergence(`etcd's history goes from revision ${this.revision} to ${whole.revision}`);
        this.#next = whole;
        continue;
      }
      if (this.isHeldAt(revisionMax)) break;
      if (this.#taken === 0)
        changes.push({ kind: "revision", revision: next.revision, wallMs: clock.wallMs() });
      do {
        const change = next.changes[this.#taken++]!;
        changes.push(change);
        bytes += changeBytes + change.key.length + (change.kind === "put" ? change.record.value.length : 0);
      } while (this.#taken < next.changes.length && bytes < batchBytesMax);
      if (this.#taken < next.changes.length) break;
      [last, this.revision, this.#next, this.#taken] = [next, next.revision, undefined, 0];
      if (isRest) break;
    }
    if (bytes >= batchBytesMax && ++this.#fullBatches % collectEveryBatches === 0) this.#collect?.();
    if (last !== undefined) this.digest = digestOf(last.changes);
    return changes;
  }

  async #isRepetition({ revision, changes }: WholeRevision): Promise<boolean> {
    const isRepetition = revision === this.revision;
    if (this.digest !== 0 && !(await this.#isSame(isRepetition ? changes : [])))
      throw this.#compactedAt === undefined
        ? divergence(`etcd's revision ${this.revision} differs from the standby's, so etcd was restored`)
        : compactedBeyond(this.#compactedAt);
    this.isProven = true;
    this.#awaitsRepetition = false;
    return isRepetition;
  }

  async #isSame(changes: readonly KeyChange[]): Promise<boolean> {
    const digest = digestOf(changes);
    if (digest === this.digest) return true;
    return putsOfDigest(digest) === putsOfDigest(this.digest) && this.#isAtCompaction();
  }

  #isAtCompaction(): Promise<boolean> {
    return this.#members.askCluster(this.watch.link.clusterId, (link) =>
      isCompacted(link, this.revision - 1),
    );
  }
}

/**
 * Returns the revision after the standby's revision, if etcd has compacted exactly there. The compacted revision is still
 * complete, and the remaining puts of the standby's revision may prove that the history is the same. A later compaction
 * drops events without a trace.
 */
async function bridgeableCompactionOf(
  link: MemberLink,
  { revision, position }: FeedStart,
  state: EtcdState,
): Promise<number | undefined> {
  if (
    state.revision === revision ||
    link.clusterMinor < wholeCompactionMinor ||
    putsOfDigest(position.digest) === 0
  )
    return undefined;
  return (await isCompacted(link, revision)) && !(await isCompacted(link, revision + 1))
    ? revision + 1
    : undefined;
}

/** Throws if etcd was restored. A restored etcd keeps its ids, so a watch would silently continue with the new history. */
function checkNotRestored({ revision, position }: FeedStart, state: EtcdState): void {
  const numbers = [
    ["revision", revision, state.revision],
    ["Raft term", position.term, state.term],
    ["Raft index", position.index, state.index],
  ] as const;
  for (const [name, had, has] of numbers)
    if (has < had) throw divergence(`etcd's ${name} has fallen from ${had} to ${has}, so etcd was restored`);
}
