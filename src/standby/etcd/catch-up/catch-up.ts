import { Scope } from "../../../env/tasks/scope.ts";
import { SourceError } from "../../source.ts";
import type { EtcdMembers } from "../etcd-members.ts";
import { compactRevisionOf, type EtcdState, isCompacted, stateOf } from "../etcd-state.ts";
import { compactedBeyond, KeyWatch, type RevisionStream } from "../key-watch.ts";
import type { MemberLink } from "../member-link.ts";
import type { WholeRevision } from "../revisions.ts";
import type { ScratchPlace } from "../scratch-files.ts";
import { historyFrom, type SnapshotHistory } from "../snapshots.ts";
import { isSmall, provesSmall } from "./watch-cost.ts";

/** A standby that cannot apply a backlog pauses for this multiple of the fetch time before it fetches the backlog again. */
const pauseFactor = 30;

/** Where a stream of revisions begins. */
export interface StreamStart {
  readonly link: MemberLink;
  /** etcd's state just before the stream was opened. */
  readonly state: EtcdState;
  readonly from: number;
  /**
   * The revision after `from`, if etcd has compacted exactly there. What is left of `from` can then be read only from a
   * snapshot.
   */
  readonly compactedAt: number | undefined;
  /** No expensive work begins before this promise resolves, because the feed may still find a reason to halt. */
  readonly mayFetch: Promise<void>;
  /** Called when the stream has a revision to take, or has failed. */
  readonly wake: () => void;
}

/** Opens the revision streams of this process's feeds: a watch if etcd can afford the backlog, and otherwise a snapshot. */
export class RevisionStreams {
  readonly members: EtcdMembers;
  readonly place: ScratchPlace;
  /** Set when a watch has proved too expensive, so that the next stream does not begin with the same watch. */
  needsSnapshot = false;
  /** The revision at which the last backlog began, and the time before which the same backlog is not fetched again. */
  fetched: { readonly from: number; readonly untilMs: number } | undefined;

  constructor(members: EtcdMembers, place: ScratchPlace) {
    this.members = members;
    this.place = place;
  }

  open(start: StreamStart): RevisionStream {
    const { link, state, from, compactedAt, wake } = start;
    const isCheap = !this.needsSnapshot && compactedAt === undefined && isSmall(from, state);
    return isCheap || from > state.revision ? this.watch(link, from, wake) : new CatchUp(this, start);
  }

  watch(link: MemberLink, from: number, wake: () => void): KeyWatch {
    return new KeyWatch(this.members, this.place, link, from, wake, () => (this.needsSnapshot = true));
  }
}

/**
 * Streams a backlog that may be large, and then all later revisions. A large backlog comes from the history in a snapshot.
 * Meanwhile a watch collects the new revisions, so one snapshot is enough however long the download takes.
 */
class CatchUp implements RevisionStream {
  link: MemberLink;
  isPreparing = true;
  readonly #streams: RevisionStreams;
  readonly #start: StreamStart;
  readonly #scope: Scope;
  #history: SnapshotHistory | undefined;
  #watch: KeyWatch | undefined;
  #failure: SourceError | undefined;

  constructor(streams: RevisionStreams, start: StreamStart) {
    this.link = start.link;
    this.#streams = streams;
    this.#start = start;
    this.#scope = new Scope(streams.members.scope);
    void this.#prepare().then(
      () => {
        this.isPreparing = false;
        start.wake();
      },
      (error: unknown) => {
        if (!(error instanceof SourceError)) throw error;
        this.close();
        [this.#failure, this.isPreparing] = [error, false];
        start.wake();
      },
    );
  }

  get receivedBytes(): number {
    return this.#watch?.receivedBytes ?? 0;
  }

  get hasMore(): boolean {
    return !this.isPreparing && (this.#history !== undefined || this.#watch?.hasMore === true);
  }

  get isBusy(): boolean {
    return this.#history !== undefined || this.#watch?.isBusy === true;
  }

  get failure(): SourceError | undefined {
    return this.#failure ?? (this.isPreparing ? undefined : this.#watch?.failure);
  }

  get isOverrun(): boolean {
    return this.#failure === undefined && !this.isPreparing && this.#watch?.isOverrun === true;
  }

  take(): WholeRevision | undefined {
    if (this.#history === undefined) return this.#watch!.take();
    const { done, value } = this.#history.revisions.next();
    if (!done) return value;
    this.#dropHistory();
    return undefined;
  }

  stop(): void {
    this.#scope.close();
    this.#watch?.stop();
  }

  close(): void {
    this.stop();
    this.#watch?.close();
    this.#dropHistory();
  }

  async #prepare(): Promise<void> {
    const streams = this.#streams;
    const { members, place, fetched } = streams;
    const { clock } = members;
    const { from, compactedAt, mayFetch, wake } = this.#start;
    const { clusterId } = this.link;
    const checkOpen = (): void => {
      if (this.#scope.isClosed) throw new SourceError("unreachable", "The feed of etcd's changes is closed");
    };
    await mayFetch;
    const isRepeated = fetched?.from === from;
    const pauseMs = isRepeated ? fetched.untilMs - clock.monotonicMs() : 0;
    if (pauseMs > 0) await this.#scope.sleep(pauseMs);
    checkOpen();
    const beganMs = clock.monotonicMs();
    const last = await members.askCluster(clusterId, async (link) => {
      this.link = link;
      const state = await stateOf(link);
      const oldest = compactedAt ?? from;
      if (await isCompacted(link, oldest)) throw compactedBeyond(await compactRevisionOf(link, oldest));
      const mayWatch = !streams.needsSnapshot && compactedAt === undefined;
      return mayWatch && (await provesSmall(link, from, state, checkOpen)) ? undefined : state.revision;
    });
    checkOpen();
    streams.needsSnapshot = false;
    this.#watch = streams.watch(this.link, last === undefined ? from : last + 1, wake);
    if (last !== undefined) {
      this.#history = await historyFrom(members, place, clusterId, [from, last], checkOpen);
      checkOpen();
      const { compactRevision } = this.#history;
      if (compactRevision > (compactedAt ?? from)) throw compactedBeyond(compactRevision);
    }
    // Pause only after a backlog was fetched twice, because a change of the leader also causes one repetition.
    const nowMs = clock.monotonicMs();
    streams.fetched = { from, untilMs: isRepeated ? nowMs + pauseFactor * (nowMs - beganMs) : nowMs };
  }

  #dropHistory(): void {
    this.#history?.[Symbol.dispose]();
    this.#history = undefined;
  }
}
