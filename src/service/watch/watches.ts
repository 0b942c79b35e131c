import { describeWatches } from "../../api/conditions.ts";
import type { Timer } from "../../env/clock.ts";
import { shareMs, TimeShare } from "../../env/scheduler.ts";
import type { HistoryListener } from "../../kv/history/event-log.ts";
import { beginsWithJump } from "../../kv/history/restored-revision.ts";
import { roleRefusalOf } from "../../kv/standby/refusal.ts";
import { assert } from "../../lib/assert.ts";
import { type Bytes, compareBytes, copyBytes } from "../../lib/bytes.ts";
import { ColdRead, coldReadsMax } from "../../lib/cold-read.ts";
import { inDialect, KvraftError } from "../../lib/error.ts";
import { LinkedList } from "../../lib/linked-list.ts";
import type { Replica } from "../../replica/replica.ts";
import { printableQuote } from "../../rpc/printable.ts";
import { minClusterLevel } from "../../wire/feature-level.ts";
import type { EventKind } from "../../wire/history/event.ts";
import { clientWatchesMax, type Selection, tooManyWatchesText } from "../../wire/history/watch-messages.ts";
import { senderText, type WatchHolder } from "../../wire/reports/activity-report.ts";
import type { Status } from "../../wire/result-status.ts";
import { haltOf } from "../../wire/standby/role-record.ts";
import type { Authorizer } from "../access/authorizer.ts";
import type { AfterBarrier } from "../access/read-barrier.ts";
import { describeSender, withoutPort } from "../activity/metered-request.ts";
import { largestHolders } from "../activity/watch-holders.ts";
import type { ClientConnection, RefusalFacts } from "../caller.ts";
import { BucketIndex } from "./bucket-index.ts";
import { EventPages } from "./event-pages.ts";
import { HistoryWindow } from "./history-window.ts";
import { keptEvent, RecentEvents } from "./recent-events.ts";
import type { Step } from "./shared-pages.ts";
import {
  crowdMin,
  gatherMs,
  gatherMsMax,
  nearRevisionsMax,
  restMs,
  sweepsPerProgress,
  warnEveryMs,
  watcherBytes,
  watchesMax,
  watchSweepEveryMs,
} from "./watch-limits.ts";
import { type Bucket, Watcher, type WatchSink } from "./watcher.ts";

type Sources = Pick<
  Replica,
  "clock" | "config" | "driver" | "freshness" | "history" | "log" | "machine" | "servedRole"
>;

interface Access {
  readonly authorizer: Authorizer;
  afterBarrier(run: AfterBarrier): void;
}

interface SourceWatchers {
  readonly all: Set<Watcher>;
  /** The watchers that are paused because their connection's send buffer is full. */
  readonly blocked: LinkedList<Watcher>;
}

interface Ending extends RefusalFacts {
  readonly status: Status;
  readonly text: string;
}

/** The status is that of a stopping server, at which clients of every release go on at another member. */
export const stranded = {
  status: "ErrWrongLeader",
  text: "This member is behind its cluster and does not catch up; use another member",
} as const;

/** The revision of a database's first change. It is 2 because an empty database has revision 1. */
const firstChange = 2;

/**
 * Serves the watches on one node, leader or follower, independently of the network protocol. Each watcher gets its events in
 * order and exactly once, until it is closed or fails. Events are sent in batches, called pages. A watcher has these states:
 *
 * - idle: it has no events to send. It becomes ready when a watched key changes.
 * - ready: it waits for its turn to send a page, and is then paused. If it has no more events, it becomes idle.
 * - paused: it has sent a page. It becomes ready when the client asks for more (`resume`).
 * - gathering: it is new and far behind, and waits for others that can share its pass over the history.
 * - behind: its next events are not in memory, so it cannot be ready. It waits until they are loaded from the store.
 * - catching up: its events are loaded. It waits for its turn to send a page, and is then paused.
 * - resting: after `resume`, it waits a few ms before it becomes ready. This happens if many watchers share its key prefix,
 *   so that they can share the next page.
 */
export class Watches implements HistoryListener {
  readonly #replica: Sources;
  readonly #access: Access;
  readonly #sources = new Map<ClientConnection, SourceWatchers>();
  readonly #index = new BucketIndex();
  readonly #recent = new RecentEvents();
  readonly #time: TimeShare;
  readonly #pages: EventPages;
  readonly #ready = new LinkedList<Watcher>();
  /** The connections that have blocked watchers, and whose send buffers have drained since. */
  readonly #drained = new Set<ClientConnection>();
  readonly #gathering = new LinkedList<Watcher>();
  readonly #behind = new LinkedList<Watcher>();
  readonly #catchingUp = new LinkedList<Watcher>();
  readonly #resting = new LinkedList<Watcher>();
  /** The watchers whose pages are larger than usual. */
  readonly #grown = new Set<Watcher>();
  #rest: Timer | undefined;
  #nextGroup: Timer | undefined;
  #gatherMs = gatherMs;
  /** Whether the next part of the history is loaded for the watcher that is furthest behind; see `#nextBehind`. */
  #isTurnOfFurthest = false;
  #window: HistoryWindow | undefined;
  #wasWindowUsed = false;
  #count = 0;
  #quietUntilMs = 0;
  #isServing = false;
  /** The last periodic cleanup (`tick`): its serial number, its monotonic time in ms, and the revision at that time. */
  #sweep = { number: 0, atMs: 0, revision: 0 };
  /** True if old revisions were discarded since the last `tick`. The next `tick` then runs even if it is not due. */
  #wasCompacted = false;
  /**
   * The value of `authorizer.revision` when the permissions of all watches were last checked. A different value means that
   * the permissions have changed, so the watches must be checked again.
   */
  #checkedRevision = 0;

  constructor(replica: Sources, access: Access) {
    this.#replica = replica;
    this.#access = access;
    this.#time = new TimeShare(replica.clock, shareMs.watchers);
    this.#pages = new EventPages(replica.clock, replica.machine, this.#recent);
    replica.machine.listen(this);
  }

  get count(): number {
    return this.#count;
  }

  /**
   * The number of lagging watches: those whose next events must come from the store, not from the cache of recent events.
   */
  get behindCount(): number {
    return this.#gathering.size + this.#behind.size + this.#catchingUp.size;
  }

  /** Whether this member ends and refuses all watches, because they would get no further events here. */
  get isStranded(): boolean {
    return this.#replica.freshness.isStranded;
  }

  /** The number of connections that have opened watches. */
  get sourceCount(): number {
    return this.#sources.size;
  }

  /** The clients with the most watches, the largest first. */
  get holders(): WatchHolder[] {
    const holders: WatchHolder[] = [];
    for (const { all } of this.#sources.values()) {
      const sender = all.values().next().value?.sink.sender;
      if (sender !== undefined)
        holders.push({
          ...withoutPort(describeSender(sender, this.#replica.machine.users)),
          watches: all.size,
        });
    }
    return largestHolders(holders);
  }

  /** About how many bytes of memory the recent events take. */
  get recentBytes(): number {
    return this.#recent.bytes;
  }

  /**
   * Opens a watch that starts at the revision `from`. This node need not have reached `from` yet: the client may come from a
   * node that is further ahead.
   *
   * Sends the first page of events, or a refusal, to `sink`. That happens at once, unless the watch must wait for a
   * permission check. Returns undefined if the watch is refused at once.
   */
  open(sink: WatchSink, selection: Selection, from: number): Watcher | undefined {
    const { source } = sink;
    const { authorizer } = this.#access;
    const { machine } = this.#replica;
    const { revision } = machine;
    const isEmpty = from === machine.compactRevision && beginsWithJump(machine);
    const first = Math.max(isEmpty ? from + 1 : from, firstChange);
    const refusal: Ending | undefined =
      authorizer.earlyRefusalOf(sink, { type: "watch", range: selection.range }) ??
      this.#refusalOf(sink, selection, first);
    if (refusal !== undefined) {
      sink.ended(refusal.status, refusal.text, refusal);
      return undefined;
    }
    const { start, end } = selection.range;
    const range = { start: copyBytes(start), end: end && copyBytes(end) };
    const watcher = new Watcher(sink, { ...selection, range }, this.#index.join(range, revision + 1), first);
    if (!this.#sources.has(source)) this.#sources.set(source, { all: new Set(), blocked: new LinkedList() });
    this.#sources.get(source)!.all.add(watcher);
    this.#count++;
    watcher.memory.resize(bytesOf(watcher));
    if (authorizer.isEnabled || authorizer.isJoining)
      this.#access.afterBarrier((isCurrent) => this.#admit(watcher, isCurrent));
    else this.#begin(watcher);
    return watcher;
  }

  /** Starts a new watch if this node is up to date (`isCurrent`) and the user may read its range. Otherwise refuses it. */
  #admit(watcher: Watcher, isCurrent: boolean): void {
    if (this.#sources.get(watcher.sink.source)?.all.has(watcher) !== true) return;
    if (!isCurrent)
      this.#end(watcher, {
        status: "ErrWrongLeader",
        text: "This node cannot confirm the newest permissions",
      });
    else if (this.#keepIfPermitted(watcher)) this.#begin(watcher);
  }

  /** Returns true if the watch's user may read the watched range. Otherwise ends the watch with an error. */
  #keepIfPermitted(watcher: Watcher): boolean {
    const problem = this.#access.authorizer.refusalOf(watcher.sink, {
      type: "watch",
      range: watcher.selection.range,
    });
    if (problem !== undefined) this.#end(watcher, problem);
    return problem === undefined;
  }

  #checkPermissions(): void {
    this.#checkedRevision = this.#access.authorizer.revision;
    this.#each((watcher) => watcher.hasBegun && this.#keepIfPermitted(watcher));
  }

  #begin(watcher: Watcher): void {
    const { sink, revision: first } = watcher;
    const { revision } = this.#replica.machine;
    watcher.hasBegun = true;
    watcher.toldUpTo = Math.min(first - 1, revision);
    if (first <= revision) this.#replica.history.inUse.note(first - 1);
    if (watcher.bucket.since - first <= nearRevisionsMax) this.#enqueue(watcher);
    else {
      watcher.moveTo(this.#gathering);
      if (this.#nextGroup === undefined) this.#startGroup();
    }
    sink.page(this.#pages.empty(watcher.toldUpTo));
  }

  readonly #startGroup = (): void => {
    const isReading = (this.#catchingUp.first ?? this.#behind.first) !== undefined;
    this.#gatherMs = isReading ? Math.min(2 * this.#gatherMs, gatherMsMax) : gatherMs;
    this.#nextGroup =
      this.#gathering.size === 0 ? undefined : this.#replica.clock.after(this.#gatherMs, this.#startGroup);
    while (this.#gathering.first !== undefined) this.#enqueue(this.#gathering.first);
  };

  /**
   * Resumes a paused watcher when its client asks for more events. A watcher pauses after each page of events that it sends.
   */
  resume(watcher: Watcher): void {
    if (!watcher.isPaused) return;
    watcher.isPaused = false;
    if (!watcher.isCaughtUp || watcher.bucket.watcherCount < crowdMin) return this.#enqueue(watcher);
    watcher.moveTo(this.#resting);
    this.#rest ??= this.#replica.clock.after(restMs, this.#endRest);
  }

  /**
   * Called when the client asks which revision its watch has reached. Makes the watcher send its next page of events even if
   * that page is empty, because every page includes this revision. After that page is sent, `sink.progress()` is called.
   */
  askProgress(watcher: Watcher): void {
    watcher.isProgressAsked = true;
    this.#sendProgress(watcher);
  }

  /** Closes a watch without telling its client. Does nothing if the watch is already closed. */
  close(watcher: Watcher): void {
    const { source } = watcher.sink;
    const all = this.#sources.get(source)?.all;
    if (all?.delete(watcher) !== true) return;
    if (all.size === 0) this.#sources.delete(source);
    this.#count--;
    this.#grown.delete(watcher);
    watcher.isPaused = false;
    watcher.moveTo(undefined);
    this.#index.leave(watcher.selection.range, watcher.bucket);
    watcher.memory.release();
  }

  /** Returns the revision up to which the watcher has got all of its events. It also works in `WatchSink.ended`. */
  sentUpTo(watcher: Watcher): number {
    return Math.max(watcher.revision - 1, watcher.isIdle ? this.#replica.machine.revision : 0);
  }

  /** Resumes the watchers of a connection that was paused by backpressure. Called when its send buffer drains. */
  hasRoomAgain(source: ClientConnection): void {
    if (this.#sources.get(source)?.blocked.first === undefined) return;
    this.#drained.add(source);
    this.#replica.driver.schedule();
  }

  /** Closes the watches of a closed connection. */
  left(source: ClientConnection): void {
    for (const watcher of this.#sources.get(source)?.all ?? []) this.close(watcher);
  }

  /** Ends all watches, because the node stops. */
  stop(): void {
    this.#rest?.cancel();
    this.#nextGroup?.cancel();
    this.#each((watcher) => this.#end(watcher, { status: "ErrWrongLeader", text: "This node stops" }));
  }

  /** Sends events to the waiting watchers for a limited time. If work is left, schedules another event loop iteration. */
  iterationEnds(): void {
    // If permissions have changed, recheck all watches before sending, so that no user gets events after losing access.
    if (this.#checkedRevision !== this.#access.authorizer.revision) this.#checkPermissions();
    // End all watches of a fenced cluster: it gets no more events, and clients would mistake the silence for unchanged keys.
    if (this.#count > 0 && this.#replica.servedRole.role === "fenced")
      this.#each((watcher) => this.#end(watcher, roleRefusalOf(this.#replica.servedRole)));
    if (!this.#hasWork) return;
    const { driver } = this.#replica;
    this.#isServing = true;
    if (this.#drained.size > 0) this.#serveDrained();
    this.#time.restart();
    while (this.#ready.first !== undefined && this.#time.hasTime()) this.#serve(this.#ready.first);
    this.#time.restart();
    while (this.#time.hasTime()) {
      if (this.#catchingUp.first !== undefined) this.#serve(this.#catchingUp.first);
      else if (this.#behind.first !== undefined) this.#readWindow(this.#nextBehind(this.#behind.first));
      else break;
    }
    this.#isServing = false;
    if (this.#hasWork) driver.schedule();
  }

  /**
   * Serves the blocked watchers of connections whose send buffers have drained. They stay in their list meanwhile, because
   * moving thousands of them to the ready queue and back for a few pages would be wasteful.
   */
  #serveDrained(): void {
    this.#time.restart();
    for (const source of this.#drained) {
      if (!this.#time.hasTime()) return;
      this.#drained.delete(source);
      const blocked = this.#sources.get(source)?.blocked;
      while (blocked?.first !== undefined && !source.isBacklogged()) {
        if (!this.#time.hasTime()) return void this.#drained.add(source);
        this.#serve(blocked.first);
      }
    }
  }

  /**
   * Does the periodic work when it is due. Called several times a second.
   *
   * - Ends the watches of a standby that has halted, and of a member that does not catch up.
   * - Drops old events from the cache.
   * - Sends the current revision to idle watchers.
   * - Protects revisions from automatic compaction while lagging watchers still need them.
   */
  tick(): void {
    const { clock, machine, history } = this.#replica;
    const { revision, compactRevision } = machine;
    // A watcher of a halted standby first gets the changes that have arrived.
    const halt = this.#halt;
    if (halt !== undefined) this.#each((watcher) => watcher.isIdle && this.#end(watcher, halt));
    if (this.isStranded) this.#each((watcher) => this.#end(watcher, stranded));
    const atMs = clock.monotonicMs();
    const isDue = atMs - this.#sweep.atMs >= watchSweepEveryMs;
    if (!isDue && !this.#wasCompacted) return;
    this.#wasCompacted = false;
    if (isDue) {
      // Recheck the watches even if no permission has changed, because a login token may have expired.
      if (this.#access.authorizer.isEnabled) this.#checkPermissions();
      this.#warnOfLimit(atMs);
      this.#pages.clearCaches();
      this.#recent.dropUpTo(this.#sweep.revision);
      this.#sweep = { number: this.#sweep.number + 1, atMs, revision };
      if (this.#catchingUp.first === undefined && !this.#wasWindowUsed) this.#window = undefined;
      this.#wasWindowUsed = false;
    }
    const toldMin = isDue && this.#sweep.number % sweepsPerProgress === 0 ? revision : compactRevision;
    let oldest = revision;
    this.#each((watcher) => {
      if (watcher.isIdle) {
        if (watcher.toldUpTo < toldMin) this.#sendProgress(watcher);
      } else if (watcher.revision > compactRevision) oldest = Math.min(oldest, watcher.revision - 1);
    });
    if (oldest < revision) history.inUse.note(oldest);
  }

  #warnOfLimit(nowMs: number): void {
    const problem =
      nowMs >= this.#quietUntilMs && describeWatches({ count: this.#count, countMax: watchesMax });
    if (!problem) return;
    this.#quietUntilMs = nowMs + warnEveryMs;
    const [most] = this.holders;
    const holder =
      most === undefined ? "" : `; ${printableQuote(senderText(most))} has ${most.watches} of them`;
    this.#replica.log(
      "warn",
      `${problem}${holder}. Let applications close the watches that they no longer read`,
    );
  }

  // ---- Methods that the state machine calls ----

  changed(revision: number, kind: EventKind, key: Bytes): void {
    const buckets = this.#index.find(key);
    if (buckets === undefined) return;
    this.#recent.add(keptEvent(revision, kind, key, buckets.length), buckets);
    for (const bucket of buckets) this.#wake(bucket, revision);
  }

  compacting(revision: number): void {
    this.#wasCompacted = true;
    try {
      this.#pages.preserve(revision);
    } catch (error) {
      // Ignore a failure to read the store, because the compaction must go on. `preserve` only caches old values for slow
      // watchers. A watcher that later needs one of the missing values fails with ErrCompacted.
      if (!(error instanceof KvraftError)) throw error;
    }
  }

  replaced(oldRevision: number): void {
    this.#recent.dropUpTo(oldRevision);
    this.#each(({ bucket }) => {
      bucket.since = this.#replica.machine.revision + 1;
      this.#wake(bucket, oldRevision + 1);
    });
  }

  // ---- The queues of watchers that wait to be sent events ----

  get #hasWork(): boolean {
    if (this.#drained.size > 0) return true;
    return (this.#ready.first ?? this.#catchingUp.first ?? this.#behind.first) !== undefined;
  }

  /**
   * Called when a group of watchers (`Bucket`) gets a new event at `revision`. Queues the group's idle watchers for sending.
   * An idle watcher has already got all earlier events of the group, so it can skip ahead to `revision`.
   */
  #wake({ idle }: Bucket, revision: number): void {
    for (let watcher = idle.first; watcher !== undefined; watcher = idle.first) {
      watcher.revision = Math.max(watcher.revision, revision);
      watcher.moveTo(this.#ready);
    }
  }

  /**
   * Resumes all watchers that wait in `#resting`. When many watchers share a key prefix, they wait in that list for up to
   * `restMs`, so that more events collect for their next page (batch of events). They all resume at the same time, so that
   * they can share that page.
   */
  readonly #endRest = (): void => {
    this.#rest = undefined;
    while (this.#resting.first !== undefined) this.#enqueue(this.#resting.first);
  };

  #sendProgress(watcher: Watcher): void {
    watcher.isPageDue = true;
    if (!watcher.isIdle) return;
    watcher.revision = Math.max(watcher.revision, this.#replica.machine.revision + 1);
    this.#enqueue(watcher);
  }

  #enqueue(watcher: Watcher): void {
    if (watcher.revision >= watcher.bucket.since) watcher.moveTo(this.#ready);
    else watcher.moveTo(this.#behind);
    if (!this.#isServing) this.#replica.driver.schedule();
  }

  /**
   * Sends a watcher its next page of events. If that is not possible now, puts the watcher into a waiting queue. This
   * happens when its connection has too much unsent output, or when the events must first be read from the store.
   */
  #serve(watcher: Watcher): void {
    const { bucket, sink } = watcher;
    if (sink.source.isBacklogged()) return watcher.moveTo(this.#sources.get(sink.source)!.blocked);
    if (watcher.revision < bucket.since && !this.#window?.serves(watcher))
      return watcher.moveTo(this.#behind);
    try {
      const step = this.#read(this.#nextPage, watcher);
      if (!(step instanceof ColdRead)) this.#send(watcher, step);
    } catch (error) {
      this.#endUnreadable(watcher, error);
    }
  }

  readonly #nextPage = (watcher: Watcher): Step | undefined => {
    const { bucket } = watcher;
    if (watcher.revision < bucket.since)
      return this.#pages.next(watcher, this.#window!.eventsOf(bucket), this.#window!.end);
    return this.#pages.next(watcher, bucket.recent, {
      revision: this.#replica.machine.revision + 1,
      part: 0,
    });
  };

  /** Runs `read`. If it would wait for the disk, the watcher is set aside until the bytes are there. */
  #read<Found>(read: (watcher: Watcher) => Found, watcher: Watcher): Found | ColdRead {
    const found =
      watcher.coldReads < coldReadsMax ? this.#replica.machine.withoutBlocking(read, watcher) : read(watcher);
    if (!(found instanceof ColdRead)) {
      watcher.coldReads = 0;
      return found;
    }
    const waiting = new LinkedList<Watcher>();
    watcher.coldReads++;
    watcher.moveTo(waiting);
    found.whenFetched(() => {
      if (waiting.first !== undefined) this.#enqueue(watcher);
    });
    return found;
  }

  #send(watcher: Watcher, step: Step | undefined): void {
    if (step === undefined) return this.#end(watcher, this.#compacted(watcher.revision));
    const { page } = step;
    // The events of one revision can span several pages. The client buffers these events until a page says that the revision
    // is complete. `completes` is true for that page, so it must be sent even if it has no events.
    const completes = watcher.passed + watcher.part > 0 && step.revision > watcher.revision;
    assert(step.revision >= watcher.revision, "a watcher never goes back in the history");
    watcher.revision = step.revision;
    watcher.part = step.part;
    watcher.passed = step.passed;
    watcher.isCaughtUp = step.isNewest;
    watcher.isPaused = page.events.length > 0;
    watcher.adapt(this.#replica.machine.revision, step.bytes, this.#grown.size);
    if (watcher.scale > 1) this.#grown.add(watcher);
    else this.#grown.delete(watcher);
    if (watcher.isPaused) watcher.moveTo(undefined);
    else if (step.revision > this.#replica.machine.revision) watcher.moveTo(watcher.bucket.idle);
    else this.#enqueue(watcher);
    if (!watcher.isPaused && !watcher.isPageDue && !completes) return;
    watcher.toldUpTo = page.upTo;
    watcher.sink.page(page);
    if (watcher.isProgressAsked) watcher.sink.progress();
    watcher.isPageDue = watcher.isProgressAsked = false;
    if (watcher.sink.wantsNextPage === true) this.resume(watcher);
  }

  /**
   * Chooses the lagging watcher for which history is loaded next. Every second time, that is the one furthest behind: others
   * join it as it advances, so all of them cost about two passes. Otherwise it is the one that has waited longest.
   */
  #nextBehind(first: Watcher): Watcher {
    if (!this.#isTurnOfFurthest || this.#window?.serves(first)) return first;
    this.#isTurnOfFurthest = false;
    let furthest = first;
    for (const watcher of this.#behind) if (watcher.revision < furthest.revision) furthest = watcher;
    return furthest;
  }

  /**
   * Loads from the store the next events for the lagging watcher `first`. These events are too old to be still in memory.
   * Then moves every watcher that needs these events from the queue `#behind` to the queue `#catchingUp`.
   */
  #readWindow(first: Watcher): void {
    const { machine } = this.#replica;
    if (!this.#canServe(first.selection, first.revision))
      return this.#end(first, this.#compacted(first.revision));
    try {
      const window = this.#window?.serves(first)
        ? this.#window
        : this.#read((from) => new HistoryWindow(machine, this.#index, from), first);
      if (window instanceof ColdRead) return;
      if (window !== this.#window) this.#isTurnOfFurthest = first === this.#behind.first;
      this.#window = window;
      this.#wasWindowUsed = true;
    } catch (error) {
      return this.#endUnreadable(first, error);
    }
    for (const watcher of [...this.#behind])
      if (this.#window.serves(watcher)) watcher.moveTo(this.#catchingUp);
  }

  #each(visit: (watcher: Watcher) => void): void {
    for (const { all } of this.#sources.values()) for (const watcher of all) visit(watcher);
  }

  // ---- Refusing and ending watches ----

  #refusalOf(
    { source, isRefusedAfterHalt }: WatchSink,
    selection: Selection,
    from: number,
  ): Ending | undefined {
    const { start, end } = selection.range;
    const { machine, config } = this.#replica;
    if (machine.featureLevel < minClusterLevel)
      return { status: "ErrLevel", text: "This node has not applied its log yet; try again" };
    if (this.#replica.servedRole.role === "fenced") return roleRefusalOf(this.#replica.servedRole);
    if (this.isStranded) return stranded;
    if ((isRefusedAfterHalt || from > machine.revision) && this.#halt !== undefined) return this.#halt;
    if (end !== undefined && compareBytes(start, end) >= 0)
      return { status: "NoKeyValue", text: "The range of the watch is empty; wanted a start before its end" };
    // A watch of the single key "a" has the range ["a", "a\0"). So `end` may be one byte longer than the largest key.
    const keyBytes = Math.max(start.length, (end?.length ?? 0) - 1);
    if (keyBytes > config.limits.keyBytes)
      return {
        status: "ErrTooLarge",
        text: `The watched key has ${keyBytes} bytes; at most ${config.limits.keyBytes} are allowed`,
      };
    if (this.#sources.get(source)?.all.size === clientWatchesMax)
      return { status: "ErrBusy", text: tooManyWatchesText("client", clientWatchesMax) };
    if (this.#count === watchesMax)
      return { status: "ErrBusy", text: tooManyWatchesText("server", watchesMax) };
    return this.#canServe(selection, from) ? undefined : this.#compacted(from);
  }

  get #halt(): Ending | undefined {
    const cause = haltOf(this.#replica.machine.role);
    if (cause === undefined) return undefined;
    return {
      status: "ErrStandby",
      text: `The watch ends, because this standby gets no more changes. ${cause}`,
    };
  }

  /**
   * Whether the history still has what a watch from `from` needs. At the compaction revision, the events are kept, but not
   * the keys' previous values.
   */
  #canServe({ withPrevious, mayLackPrevious }: Selection, from: number): boolean {
    const { machine } = this.#replica;
    return withPrevious && mayLackPrevious !== true
      ? from > machine.compactRevision
      : machine.hasEventsOf(from);
  }

  #compacted(revision: number): Ending {
    const oldestRevision = this.#replica.machine.compactRevision + 1;
    const text =
      `The events of revision ${revision} are not kept any more; the oldest revision that can be watched is ` +
      `${oldestRevision}. Read the keys again, and watch from there`;
    return { status: "ErrCompacted", text, oldestRevision };
  }

  /**
   * Handles an error from reading a watch's events. A KvraftError ends only that watch, and the node keeps running. Any
   * other error is rethrown.
   */
  #endUnreadable(watcher: Watcher, error: unknown): void {
    if (!(error instanceof KvraftError)) throw error;
    this.#end(watcher, {
      status: "ErrLevelDB",
      text: inDialect(error, this.#replica.config.dialect).message,
    });
  }

  #end(watcher: Watcher, ending: Ending): void {
    watcher.revision = this.sentUpTo(watcher) + 1;
    this.close(watcher);
    watcher.sink.ended(ending.status, ending.text, ending);
  }
}

function bytesOf({ selection: { range } }: Watcher): number {
  return watcherBytes + range.start.length + (range.end?.length ?? 0);
}
