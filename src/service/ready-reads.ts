import type { Clock } from "../env/clock.ts";
import type { KeyRecord } from "../kv/key-record.ts";
import { OverdueSearch } from "../kv/pinned/overdue-search.ts";
import type { PinnedRead } from "../kv/pinned/pinned-read.ts";
import { PinnedTransaction } from "../kv/pinned/pinned-transaction.ts";
import { isAboutLeases } from "../kv/range-read.ts";
import type { SliceLimits } from "../kv/scan.ts";
import type { StateMachine } from "../kv/state-machine.ts";
import { assert } from "../lib/assert.ts";
import type { Bytes } from "../lib/bytes.ts";
import { ColdRead, coldReadsMax } from "../lib/cold-read.ts";
import { KvraftError } from "../lib/error.ts";
import type { ClusterTime } from "../replica/cluster-time.ts";
import type { Driver } from "../replica/driver.ts";
import type { Freshness } from "../replica/freshness.ts";
import type { RevisionsInUse } from "../replica/history/revisions-in-use.ts";
import type { Authorizer } from "./access/authorizer.ts";
import type {
  IndexRead,
  KeyRead,
  PageRead,
  QueryRead,
  Read,
  ReadHead,
  Source,
  TransactionRead,
} from "./caller.ts";
import { ReadRotation } from "./read-rotation.ts";
import { listBytesMax, listMs, pageBytesMax, pageMs, readTurnMs } from "./service-limits.ts";
import { type LongRead, SlicedReads } from "./sliced-reads.ts";

export interface ReadyReadsOptions {
  readonly clock: Clock;
  readonly machine: StateMachine;
  readonly authorizer: Authorizer;
  readonly driver: Pick<Driver, "applied" | "schedule" | "isRetired">;
  readonly time: Pick<ClusterTime, "leaseMs">;
  readonly freshness: Pick<Freshness, "ageMs">;
  /**
   * Records the revision of each range read. Automatic compaction then keeps that revision, so that the client can read the
   * next page at the same revision.
   */
  readonly revisionsInUse: Pick<RevisionsInUse, "note">;
  /** Takes a read that would show something overdue, such as `keys`. It must wait until a command has ended that. */
  readonly postpone: (read: KeyRead | LongRead, keys: readonly Bytes[]) => void;
}

type SmallRead = KeyRead | IndexRead;

/**
 * Queues and answers the reads that are ready. A read is ready when this node's state is recent enough for it.
 *
 * Each turn of the event loop has a time budget for reads. Range reads have a separate, smaller budget, so that they do not
 * delay reads of single keys. If a range read times out in the queue, it is refused: its client no longer waits.
 */
export class ReadyReads {
  readonly #options: ReadyReadsOptions;
  readonly #small = new ReadRotation<SmallRead>((read) => this.#answer(read));
  readonly #pages = new ReadRotation<LongRead>((read) => this.#answerLong(read));
  readonly #sliced = new SlicedReads();
  /** The number of reads that wait for the disk. */
  #coldCount = 0;
  /**
   * The time (monotonic ms) at which this turn of the event loop stops answering single-key reads. The remaining reads wait
   * for the next turn. 0 until this turn begins to answer reads.
   */
  #untilMs = 0;
  /**
   * The deadline for range reads in the current turn of the event loop, in monotonic ms. It is 0 until the first range read
   * of the turn.
   */
  #pagesUntilMs = 0;

  constructor(options: ReadyReadsOptions) {
    this.#options = options;
  }

  /** The number of queued reads. If a connection is paused because of too much unsent output, its reads do not count. */
  get count(): number {
    return this.#small.count + this.#pages.count;
  }

  /** The number of reads that wait for the disk, or for their next slice. */
  get asideCount(): number {
    return this.#coldCount + this.#sliced.pausedCount;
  }

  add(reads: readonly Read[]): void {
    if (reads.every(isSmall)) return this.#small.add(reads);
    this.#small.add(reads.filter(isSmall));
    this.#pages.add(reads.filter(isLong));
  }

  /** Resets the time budget for reads. Call this when a turn of the event loop starts. */
  turnBegins(): void {
    this.#untilMs = 0;
    this.#pagesUntilMs = 0;
    if (!this.#sliced.isEmpty) this.#pages.add(this.#sliced.takeResumed(this.#options.clock.monotonicMs()));
  }

  /** Answers reads until none is left or this turn of the event loop has no time left for them. */
  answer(): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (this.#untilMs === 0) this.#untilMs = nowMs + readTurnMs;
    if (this.#small.count > 0) this.#small.answer(this.#hasTime);
    if (this.#pages.count === 0) return;
    if (this.#pagesUntilMs === 0) this.#pagesUntilMs = this.#options.clock.monotonicMs() + pageMs;
    if (this.#hasTimeForPages()) this.#pages.answer(this.#hasTimeForPages);
  }

  /** Resumes the reads of a connection whose send buffer was full. Call this when the buffer has room again. */
  hasRoomAgain(source: Source): void {
    this.#small.hasRoomAgain(source);
    this.#pages.hasRoomAgain(source);
  }

  /** Drops the reads of a closed connection. */
  left(source: Source): void {
    this.#small.left(source);
    this.#pages.left(source);
  }

  /** Removes and returns all reads that were not answered yet. */
  takeAll(): Read[] {
    return [...this.#small.takeAll(), ...this.#pages.takeAll(), ...this.#sliced.takeAll()];
  }

  readonly #hasTime = (): boolean => this.#options.clock.monotonicMs() < this.#untilMs;
  readonly #hasTimeForPages = (): boolean => this.#options.clock.monotonicMs() < this.#pagesUntilMs;

  /** Answers a read. Returns the length of the value in bytes. */
  #answer(read: SmallRead): number {
    const { machine, driver } = this.#options;
    read.source.hold(-read.waitingBytes);
    if (this.#isRefused(read)) return 0;
    if (read.type === "index") {
      read.index(driver.applied.index, machine.revision);
      return 0;
    }
    const head = this.#headFor(read);
    try {
      const found = this.#withoutBlocking(this.#lookUp, read);
      if (found === "postponed") return 0;
      if (found === undefined) read.value(undefined, head);
      else if (found instanceof Uint8Array) read.value(found, head);
      else read.record(found, head);
      return found === undefined ? 0 : found instanceof Uint8Array ? found.length : found.value.length;
    } catch (error) {
      this.#failed(read, error);
      return 0;
    }
  }

  readonly #lookUp = (read: KeyRead): KeyRecord | Bytes | undefined | "postponed" => {
    const { machine } = this.#options;
    if (machine.isOverdue(read.key, read.leaseMs)) {
      this.#postpone(read, [read.key]);
      return "postponed";
    }
    return read.wantsRecord ? machine.getRecord(read.key) : machine.get(read.key);
  };

  /** Throws a ColdRead instead of waiting for the disk. `work` must send no answer, because that may start other work. */
  #withoutBlocking<One extends Read, Found>(work: (read: One) => Found, read: One): Found {
    if ((read.coldReads ?? 0) >= coldReadsMax) return work(read);
    const found = this.#options.machine.withoutBlocking(work, read);
    if (found instanceof ColdRead) throw found;
    return found;
  }

  /**
   * A read that would wait for the disk is set aside, and comes back when its bytes are there. An error of the store fails
   * the read with `ErrLevelDB`, or sends its client to another member if this one is being repaired. Any other error is
   * thrown again.
   */
  #failed(read: Read, error: unknown): void {
    if (error instanceof KvraftError)
      return read.refused(this.#options.driver.isRetired ? "ErrWrongLeader" : "ErrLevelDB", error.message);
    if (!(error instanceof ColdRead)) throw error;
    read.source.hold(read.waitingBytes);
    read.coldReads = (read.coldReads ?? 0) + 1;
    this.#coldCount++;
    error.whenFetched(() => {
      this.#coldCount--;
      if (read.source.isOpen) this.add([read]);
      this.#options.driver.schedule();
    });
  }

  /**
   * Gives a range read or a transaction one slice. Normally returns Infinity as the size of the answer, so that
   * `ReadRotation` serves another connection next. Returns 0 if the read is refused.
   */
  #answerLong(read: LongRead): number {
    read.source.hold(-read.waitingBytes);
    // A transaction or a query shows only the revision at which it was checked. A pinned query takes as long as its client.
    const isChecked = read.type === "transaction" && this.#sliced.workOf(read) !== undefined;
    const isPinned = read.type === "query" && read.isPinned;
    if (!isPinned && ((!isChecked && this.#isRefused(read)) || this.#isLate(read))) {
      this.#sliced.end(read);
      return 0;
    }
    try {
      if (isPinned) this.#advanceQuery(read, 0);
      else if (read.type === "transaction") this.#answerTransaction(read);
      else this.#answerPage(read);
    } catch (error) {
      this.#sliced.end(read);
      // After a compaction past its pin, the read begins anew.
      if (error instanceof KvraftError && error.code === "COMPACTED") this.#sliced.pause(read);
      else this.#failed(read, error);
      this.#schedule();
    }
    return Number.POSITIVE_INFINITY;
  }

  #isLate(read: LongRead): boolean {
    if (this.#options.clock.monotonicMs() < read.deadlineMs && read.isGone !== true) return false;
    read.refused("ErrBusy", lateTexts[read.type === "query" ? "page" : read.type]);
    return true;
  }

  #answerTransaction(read: TransactionRead): void {
    if (!this.#sliced.mayAdvance(read)) return this.#sliced.pause(read);
    const begun = this.#sliced.workOf(read) as PinnedTransaction | undefined;
    const work = begun ?? new PinnedTransaction(this.#options.machine.pin(read.leaseMs), read.transaction);
    const result = this.#advance(read, work);
    if (result !== undefined) read.done(result);
  }

  /** Runs a slice. Returns undefined if the read is paused or postponed. */
  #advance<Outcome>(read: LongRead, work: PinnedRead<Outcome>): Outcome | undefined {
    const { waits, revision, overdueKeys } = work.pin;
    waits.resume = this.#schedule;
    const outcome = work.advance(this.#limitsOf(pageMs, pageBytesMax));
    if (outcome === undefined) {
      this.#options.revisionsInUse.note(revision);
      this.#sliced.pause(read, work);
      if (!waits.isWaiting) this.#schedule();
      return undefined;
    }
    work.close();
    this.#sliced.end(read);
    // Other reads may wait for the memory of this one.
    if (this.#sliced.pausedCount > 0) this.#schedule();
    if (outcome !== "overdue") return outcome;
    this.#postpone(read, overdueKeys);
    return undefined;
  }

  readonly #schedule = (): void => this.#options.driver.schedule();

  #limitsOf(ms: number, bytesMax: number): SliceLimits {
    const { clock } = this.#options;
    const untilMs = clock.monotonicMs() + ms;
    return { bytesMax, hasTime: () => clock.monotonicMs() < untilMs };
  }

  #advanceQuery(read: QueryRead, present: number): void {
    const limits = this.#limitsOf(pageMs, listBytesMax);
    this.#withoutBlocking(() => read.advance(present, limits), read);
  }

  #answerPage(read: PageRead | QueryRead): void {
    const { machine, revisionsInUse, time } = this.#options;
    const { revision, bytesMax, limit } = read.range;
    const oldestRevision = machine.compactRevision;
    if (revision > machine.revision) {
      const text = `Revision ${revision} does not exist yet; the present one is ${machine.revision}`;
      return read.refused("ErrFutureRevision", text);
    }
    if (revision !== 0 && revision < oldestRevision) {
      const text = `Revision ${revision} is not kept any more; the oldest one that can be read is ${oldestRevision}`;
      return read.refused("ErrCompacted", text, { oldestRevision });
    }
    const present = revision === 0 ? this.#revisionWithoutOverdue(read) : machine.revision;
    if (present === undefined) return;
    assert(present <= machine.revision, "a page shows a revision that this member has applied");
    revisionsInUse.note(revision === 0 ? present : revision);
    if (read.type === "query") return this.#advanceQuery(read, present);
    const range = present === machine.revision ? read.range : { ...read.range, revision: present };
    const ownBytesMax = limit === 0 ? pageBytesMax : listBytesMax;
    const limits = this.#limitsOf(
      limit === 0 ? pageMs : listMs,
      bytesMax === 0 ? ownBytesMax : Math.min(bytesMax, ownBytesMax),
    );
    const leaseMs = isAboutLeases(range) ? time.leaseMs : undefined;
    read.page(this.#headFor(read, present), (answer) =>
      this.#withoutBlocking(() => machine.writePage(answer, range, limits, leaseMs), read),
    );
  }

  /** Returns a revision since the read's index at which it shows nothing overdue; undefined if it is paused or postponed. */
  #revisionWithoutOverdue(read: PageRead | QueryRead): number | undefined {
    const { machine } = this.#options;
    const { range, leaseMs, searchedRevision = 0 } = read;
    const needsLeases = isAboutLeases(range);
    if (needsLeases && !machine.areLeasesWhole) {
      this.#sliced.end(read);
      this.#postpone(read, []);
      return undefined;
    }
    // The usual case. It also ends a search that takes longer than the deletion of all that was due.
    if (!machine.isAnyDue(leaseMs)) {
      this.#sliced.end(read);
      return machine.revision;
    }
    if (searchedRevision >= machine.compactRevision) return searchedRevision;
    const searched = read.endsAtLimit === true ? range : { ...range, limit: 0 };
    const search = this.#sliced.workOf(read) ?? new OverdueSearch(machine.pin(leaseMs), searched);
    if (this.#advance(read, search) === undefined) return undefined;
    if (needsLeases) return machine.revision;
    read.searchedRevision = search.pin.revision;
    return read.searchedRevision;
  }

  /** Call this just before answering a read. If the client lacks permission, refuses the read and returns true. */
  #isRefused(read: Read): boolean {
    const { authorizer } = this.#options;
    const problem = authorizer.isEnabled ? authorizer.refusalOf(read, read) : undefined;
    if (problem !== undefined) read.refused(problem.status, problem.text);
    return problem !== undefined;
  }

  #postpone(read: KeyRead | LongRead, keys: readonly Bytes[]): void {
    read.source.hold(read.waitingBytes);
    this.#options.postpone(read, keys);
  }

  #headFor(read: Read, revision = this.#options.machine.revision): ReadHead {
    return { revision, ageMs: read.isStale ? this.#options.freshness.ageMs : undefined };
  }
}

const lateTexts = {
  page: "Too many other pages were read first, until the time of the request was over",
  transaction:
    "The time of the request was over before the transaction had read everything; divide it into smaller parts",
};

function isLong(read: Read): read is LongRead {
  return !isSmall(read);
}

function isSmall(read: Read): read is SmallRead {
  return read.type === "key" || read.type === "index";
}
