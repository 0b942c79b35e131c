import type { Clock } from "../env/clock.ts";
import type { KeyRecord } from "../kv/key-record.ts";
import { isAboutLeases, type RangeRead } from "../kv/range-read.ts";
import type { StateMachine } from "../kv/state-machine.ts";
import type { Bytes } from "../lib/bytes.ts";
import { ColdRead, coldReadsMax } from "../lib/cold-read.ts";
import { KvraftError } from "../lib/error.ts";
import type { ClusterTime } from "../replica/cluster-time.ts";
import type { Driver } from "../replica/driver.ts";
import type { Freshness } from "../replica/freshness.ts";
import type { RevisionsInUse } from "../replica/history/revisions-in-use.ts";
import type { Gate } from "./access/gate.ts";
import type { IndexRead, KeyRead, PageRead, Read, ReadHead, Source } from "./caller.ts";
import { ReadRotation } from "./read-rotation.ts";
import { listBytesMax, listMs, pageBytesMax, pageMs, readTurnMs } from "./service-limits.ts";

export interface ReadyReadsOptions {
  readonly clock: Clock;
  readonly machine: StateMachine;
  readonly gate: Gate;
  readonly driver: Pick<Driver, "applied" | "schedule" | "isRetired">;
  readonly time: Pick<ClusterTime, "leaseMs">;
  readonly freshness: Pick<Freshness, "ageMs">;
  /**
   * Records the revision of each range read. Automatic compaction then keeps that revision, so that the client can read the
   * next page at the same revision.
   */
  readonly revisionsInUse: Pick<RevisionsInUse, "note">;
  /** Takes a read that would show something overdue. It must wait until a command has ended that. */
  readonly postpone: (read: KeyRead | PageRead) => void;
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
  readonly #pages = new ReadRotation<PageRead>((read) => this.#answerPage(read));
  /** The number of reads that wait for the disk. */
  coldCount = 0;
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

  add(reads: readonly Read[]): void {
    if (reads.every(isSmall)) return this.#small.add(reads);
    this.#small.add(reads.filter(isSmall));
    this.#pages.add(reads.filter(isPage));
  }

  /** Resets the time budget for reads. Call this when a turn of the event loop starts. */
  turnBegins(): void {
    this.#untilMs = 0;
    this.#pagesUntilMs = 0;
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
    return [...this.#small.takeAll(), ...this.#pages.takeAll()];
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
      const found = this.#atOnce(this.#lookUp, read);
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
    if (this.#isPostponed(read, read.key)) return "postponed";
    return read.wantsRecord ? machine.getRecord(read.key) : machine.get(read.key);
  };

  /** Throws a ColdRead instead of waiting for the disk. `work` must send no answer, because that may start other work. */
  #atOnce<One extends Read, Found>(work: (read: One) => Found, read: One): Found {
    if ((read.coldReads ?? 0) >= coldReadsMax) return work(read);
    const found = this.#options.machine.atOnce(work, read);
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
    this.coldCount++;
    error.whenFetched(() => {
      this.coldCount--;
      if (read.source.isOpen) this.add([read]);
      this.#options.driver.schedule();
    });
  }

  /**
   * Answers a range read with one page. Normally returns Infinity as the size of the answer, so that `ReadRotation` treats
   * the read as large and serves another connection next. Returns 0 if the read has timed out or `#isRefused` refuses it.
   */
  #answerPage(read: PageRead): number {
    const { machine, clock, revisionsInUse, time } = this.#options;
    const { revision, bytesMax, limit } = read.range;
    read.source.hold(-read.waitingBytes);
    if (this.#isRefused(read)) return 0;
    if (clock.monotonicMs() >= read.deadlineMs) {
      read.refused("ErrBusy", "Too many other pages were read first, until the time of the request was over");
      return 0;
    }
    const oldestRevision = machine.compactRevision;
    if (revision > machine.revision) {
      const text = `Revision ${revision} does not exist yet; the present one is ${machine.revision}`;
      read.refused("ErrFutureRevision", text);
    } else if (revision !== 0 && revision < oldestRevision) {
      const text = `Revision ${revision} is not kept any more; the oldest one that can be read is ${oldestRevision}`;
      read.refused("ErrCompacted", text, { oldestRevision });
    } else {
      const untilMs = clock.monotonicMs() + (limit === 0 ? pageMs : listMs);
      const ownBytesMax = limit === 0 ? pageBytesMax : listBytesMax;
      const limits = {
        bytesMax: bytesMax === 0 ? ownBytesMax : Math.min(bytesMax, ownBytesMax),
        hasTime: () => clock.monotonicMs() < untilMs,
      };
      const leaseMs = isAboutLeases(read.range) ? time.leaseMs : undefined;
      try {
        if (revision === 0 && this.#atOnce(() => this.#isPostponed(read, read.range), read))
          return Number.POSITIVE_INFINITY;
        revisionsInUse.note(revision === 0 ? machine.revision : revision);
        read.page(this.#headFor(read), (answer) =>
          this.#atOnce(() => machine.writePage(answer, read.range, limits, leaseMs), read),
        );
      } catch (error) {
        this.#failed(read, error);
      }
    }
    return Number.POSITIVE_INFINITY;
  }

  /** Call this just before answering a read. If the client lacks permission, refuses the read and returns true. */
  #isRefused(read: Read): boolean {
    const { gate } = this.#options;
    const problem = gate.isEnabled ? gate.refusalOf(read, read) : undefined;
    if (problem !== undefined) read.refused(problem.status, problem.text);
    return problem !== undefined;
  }

  #isPostponed(read: KeyRead | PageRead, keys: Bytes | RangeRead): boolean {
    const { machine, postpone } = this.#options;
    const needsLeases = !(keys instanceof Uint8Array) && isAboutLeases(keys);
    const mustWait =
      (needsLeases && !machine.areLeasesWhole) ||
      (read.leaseMs > 0 && machine.mayShowOverdue(keys, read.leaseMs));
    if (!mustWait) return false;
    read.source.hold(read.waitingBytes);
    postpone(read);
    return true;
  }

  #headFor(read: Read): ReadHead {
    const { machine, freshness } = this.#options;
    return { revision: machine.revision, ageMs: read.isStale ? freshness.ageMs : undefined };
  }
}

function isPage(read: Read): read is PageRead {
  return read.type === "page";
}

function isSmall(read: Read): read is SmallRead {
  return read.type !== "page";
}
