import type { TimeShare } from "../env/scheduler.ts";
import { BranchChoice } from "../kv/pinned/branch-choice.ts";
import { OverdueSearch } from "../kv/pinned/overdue-search.ts";
import type { PinnedRead } from "../kv/pinned/pinned-read.ts";
import { PinnedTransaction } from "../kv/pinned/pinned-transaction.ts";
import type { SliceLimits } from "../kv/scan.ts";
import { assert } from "../lib/assert.ts";
import type { Bytes } from "../lib/bytes.ts";
import { ColdRead, coldReadsMax } from "../lib/cold-read.ts";
import { KvraftError } from "../lib/error.ts";
import type { Replica } from "../replica/replica.ts";
import type { KeyRecord } from "../wire/key-record.ts";
import { isAboutLeases } from "../wire/range-read.ts";
import type {
  ClientConnection,
  KeyRead,
  PageRead,
  QueryRead,
  Read,
  ReadHead,
  TransactionRead,
} from "./caller.ts";
import type { OverdueKeys } from "./overdue-keys.ts";
import type { RequestContext } from "./request-context.ts";
import { listBytesMax, pageBytesMax } from "./service-limits.ts";

type Sources = Pick<Replica, "clock" | "driver" | "history" | "machine" | "time">;

/**
 * Where a read stands after a slice.
 * - `done`: it is answered or refused.
 * - `paused`: it goes on in the next iteration.
 * - `full`: the unfinished results of other reads take too much memory.
 * - `overdue`: it would show an overdue key or lease, and begins anew when a command has ended that.
 * - `cold`: it waits for the disk, and then calls `ReadOwner.fetched`.
 */
export type ReadProgress = "done" | "paused" | "full" | "overdue" | "cold";

/** A slice that delays no other request may visit this many keys, because each slice seeks in every run again. */
const quietVisitsMax = 16_384;

/** The queue, as its tasks see it. */
export interface ReadOwner {
  readonly replica: Sources;
  readonly requests: RequestContext;
  readonly overdueKeys: OverdueKeys;
  readonly sliceTime: TimeShare;
  readonly listTime: TimeShare;
  readonly isQuiet: boolean;
  hasMemoryFor(task: ReadTask): boolean;
  fetched(task: ReadTask): void;
}

/** Answers one read of any type, in as many slices as it needs. The state must be recent enough for the read. */
export class ReadTask {
  readonly read: Read;
  readonly source: ClientConnection;
  /** The size of the value that this task has sent. A slice of a range or of a transaction counts as infinitely large. */
  answeredBytes = 0;
  /** When this read first met an expired key or lease that was not yet deleted, in monotonic ms. */
  overdueSinceMs: number | undefined;
  readonly #owner: ReadOwner;
  #work: PinnedRead<unknown> | undefined;
  #coldReads = 0;
  /**
   * A revision at which the range has no expired keys, so that a page that had to wait for the disk needs no second search.
   */
  #searchedRevision = 0;

  constructor(owner: ReadOwner, read: Read) {
    this.#owner = owner;
    this.read = read;
    this.source = read.source;
  }

  /** About how much memory this task's unfinished result takes. Undefined unless the task holds a pin. */
  get pinnedBytes(): number | undefined {
    return this.#work?.heldBytes;
  }

  /** Whether its client has stopped waiting. A small read is never late, because answering costs no more than refusing. */
  get isLate(): boolean {
    const { read } = this;
    if (read.type === "key" || read.type === "index") return false;
    return read.isGone === true || this.#owner.replica.clock.monotonicMs() >= read.deadlineMs;
  }

  /** Runs one slice. */
  advance(): ReadProgress {
    try {
      return this.#advance();
    } catch (error) {
      this.unpin();
      return this.#failed(error);
    }
  }

  /** Releases the pinned state and drops the partial result. If the task runs again, it starts over. */
  unpin(): void {
    this.#work?.close();
    this.#work = undefined;
  }

  #advance(): ReadProgress {
    const { read } = this;
    // Skip the checks for a query that has pinned its state: it passed them at that revision, and its client sets the pace.
    if (read.type === "query" && read.isPinned) {
      // Another attempt may have pinned the query while this one searched for overdue keys.
      this.unpin();
      return this.#query(read, 0);
    }
    if (this.#isRefused()) return "done";
    if (read.type === "key") return this.#key(read);
    if (read.type === "transaction") return this.#transaction(read);
    if (read.type !== "index") return this.#range(read);
    const { driver, machine } = this.#owner.replica;
    read.index(driver.applied.index, machine.revision);
    return "done";
  }

  /** Refuses the read and returns true if it is late, or its user lacks permission. */
  #isRefused(): boolean {
    const { read } = this;
    const { authorizer } = this.#owner.requests;
    const isTransaction = read.type === "transaction";
    // Check a transaction's permissions only before its first slice, since all its slices read the same revision.
    const needsCheck = authorizer.isEnabled && !(isTransaction && this.#work !== undefined);
    const problem = needsCheck ? authorizer.refusalOf(read, read) : undefined;
    if (problem === undefined && !this.isLate) return false;
    this.unpin();
    if (problem !== undefined) read.refused(problem.status, problem.text);
    else read.refused("ErrBusy", isTransaction ? lateTransactionText : latePageText);
    return true;
  }

  #failed(error: unknown): ReadProgress {
    if (error instanceof ColdRead) {
      this.#coldReads++;
      error.whenFetched(() => this.#owner.fetched(this));
      return "cold";
    }
    if (!(error instanceof KvraftError)) throw error;
    if (error.code === "COMPACTED") return "paused";
    // A member that is being repaired sends the client to another one.
    this.read.refused(this.#owner.replica.driver.isRetired ? "ErrWrongLeader" : "ErrLevelDB", error.message);
    return "done";
  }

  #key(read: KeyRead): ReadProgress {
    const found = this.#withoutBlocking(ReadTask.#lookUp);
    if (found === "overdue") return this.#overdue([read.key]);
    const head = this.#headAt(this.#owner.replica.machine.revision);
    if (found === undefined || found instanceof Uint8Array) {
      this.answeredBytes = found?.length ?? 0;
      read.value(found, head);
    } else {
      this.answeredBytes = found.value.length;
      read.record(found, head);
    }
    return "done";
  }

  static #lookUp(task: ReadTask): KeyRecord | Bytes | undefined | "overdue" {
    const { machine } = task.#owner.replica;
    const { key, leaseMs, wantsRecord } = task.read as KeyRead;
    if (machine.isOverdue(key, leaseMs)) return "overdue";
    return wantsRecord ? machine.getRecord(key) : machine.get(key);
  }

  #transaction(read: TransactionRead): ReadProgress {
    if (!this.#owner.hasMemoryFor(this)) return "full";
    const { machine } = this.#owner.replica;
    const Work = read.chosen === undefined ? PinnedTransaction : BranchChoice;
    this.#work ??= new Work(machine.pin(read.leaseMs), read.transaction);
    const work = this.#work as PinnedTransaction;
    return this.#runPinned(work, (result) => {
      if (work instanceof BranchChoice) read.chosen!(work.branch ?? result, work.pin);
      else read.done(result);
    });
  }

  #range(read: PageRead | QueryRead): ReadProgress {
    const { machine, history } = this.#owner.replica;
    const { revision } = read.range;
    const oldestRevision = machine.compactRevision;
    if (revision > machine.revision) {
      const text = `Revision ${revision} does not exist yet; the present one is ${machine.revision}`;
      read.refused("ErrFutureRevision", text);
      return "done";
    }
    if (revision !== 0 && revision < oldestRevision) {
      const text = `Revision ${revision} is not kept any more; the oldest one that can be read is ${oldestRevision}`;
      read.refused("ErrCompacted", text, { oldestRevision });
      return "done";
    }
    // A read of past changes needs no search for expired keys, because it does not claim that a key still exists.
    const present =
      revision === 0 && read.range.reads !== "changes"
        ? this.#revisionWithoutOverdue(read)
        : machine.revision;
    if (typeof present !== "number") return present;
    assert(present <= machine.revision, "a page shows a revision that this member has applied");
    history.inUse.note(revision === 0 ? present : revision);
    return read.type === "query" ? this.#query(read, present) : this.#page(read, present);
  }

  #query(read: QueryRead, present: number): ReadProgress {
    const limits = this.#owner.isQuiet
      ? { ...this.#beginSlice(listBytesMax, this.#owner.listTime), visitsMax: quietVisitsMax }
      : this.#beginSlice(listBytesMax);
    this.#withoutBlocking(() => read.advance(present, limits));
    return "done";
  }

  #page(read: PageRead, present: number): ReadProgress {
    const { machine, time } = this.#owner.replica;
    const range = present === machine.revision ? read.range : { ...read.range, revision: present };
    const wantedBytes = range.bytesMax || Number.POSITIVE_INFINITY;
    const limits =
      range.limit === 0
        ? this.#beginSlice(Math.min(wantedBytes, pageBytesMax))
        : this.#beginSlice(Math.min(wantedBytes, listBytesMax), this.#owner.listTime);
    const leaseMs = isAboutLeases(range) ? time.leaseMs : undefined;
    read.page(this.#headAt(present), (answer) =>
      this.#withoutBlocking(() => machine.writePage(answer, range, limits, leaseMs)),
    );
    return "done";
  }

  /**
   * Returns a revision, not older than the read index, at which the range has no expired keys, or else why the read must
   * wait.
   */
  #revisionWithoutOverdue({ range, leaseMs, endsAtLimit }: PageRead | QueryRead): number | ReadProgress {
    const { machine, history } = this.#owner.replica;
    const needsLeases = isAboutLeases(range);
    if (needsLeases && !machine.areLeasesWhole) return this.#overdue([]);
    // Usually nothing has expired. This check also ends a search for expired keys once all of them have been deleted.
    if (!machine.isAnyDue(leaseMs)) {
      this.unpin();
      return machine.revision;
    }
    if (this.#searchedRevision >= machine.compactRevision) return this.#searchedRevision;
    this.#work ??= new OverdueSearch(
      machine.pin(leaseMs),
      endsAtLimit === true ? range : { ...range, limit: 0 },
    );
    const { revision } = this.#work.pin;
    history.inUse.note(revision);
    const progress = this.#runPinned(this.#work);
    if (progress !== "done") return progress;
    if (needsLeases) return machine.revision;
    this.#searchedRevision = revision;
    // Pages hold no pin. So after a compaction past the searched revision, the search begins anew.
    return revision < machine.compactRevision ? "paused" : revision;
  }

  #runPinned<Outcome>(work: PinnedRead<Outcome>, answer?: (outcome: Outcome) => void): ReadProgress {
    const { waits, overdueKeys } = work.pin;
    waits.resume ??= () => this.#owner.fetched(this);
    const outcome = work.advance(this.#beginSlice(pageBytesMax));
    if (outcome === undefined) return waits.isWaiting ? "cold" : "paused";
    if (outcome === "overdue") return this.#overdue(overdueKeys);
    answer?.(outcome);
    this.unpin();
    return "done";
  }

  #overdue(keys: readonly Bytes[]): ReadProgress {
    this.unpin();
    this.overdueSinceMs ??= this.#owner.replica.clock.monotonicMs();
    this.#owner.overdueKeys.add(keys);
    return "overdue";
  }

  #beginSlice(bytesMax: number, time = this.#owner.sliceTime): SliceLimits {
    this.answeredBytes = Number.POSITIVE_INFINITY;
    time.restart();
    return { bytesMax, hasTime: time.hasTime };
  }

  /** Throws a ColdRead instead of waiting for the disk. `work` must send no answer, because that may start other work. */
  #withoutBlocking<Found>(work: (task: ReadTask) => Found): Found {
    if (this.#coldReads >= coldReadsMax) return work(this);
    const found = this.#owner.replica.machine.withoutBlocking(work, this);
    if (found instanceof ColdRead) throw found;
    return found;
  }

  #headAt(revision: number): ReadHead {
    return { revision, ageMs: this.read.isStale ? this.#owner.requests.standby().ageMs : undefined };
  }
}

const latePageText = "Too many other pages were read first, until the time of the request was over";
const lateTransactionText =
  "The time of the request was over before the transaction had read everything; divide it into smaller parts";
