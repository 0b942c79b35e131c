import { assert } from "../../lib/assert.ts";
import { KvraftError } from "../../lib/error.ts";
import type { Steps } from "../execution.ts";
import type { State } from "../state.ts";
import { type ChangeSteps, HistoryView } from "./history-view.ts";

/** The last revision that the reader of a feed has whole. */
export interface FeedPosition {
  readonly revision: number;
  /**
   * The wall time of the row of events in which the revision begins, which is the same on all members. A cluster that was
   * reverted to copies of its data directories repeats the revision with another stamp. Absent if it need not be compared.
   */
  readonly stamp?: number;
}

/**
 * Limits on the history views of one feed, each of which pins memtables and files. Beyond `viewsMin`, a feed takes more only
 * while less than `heldBytesMax` was written since its first view, so that they share most of their data.
 */
const [viewsMin, viewsMax] = [3, 256];
const heldBytesMax = 64 * 1024 * 1024;

/** A read was ended because the disk needed the files of its views. A new feed may still find all history. */
export class EvictedRead extends KvraftError {
  constructor() {
    super("COMPACTED", "the disk is nearly full, and needed the space of the history that was being read");
  }
}

/**
 * Tells one reader what has changed since its last read. It holds up neither writes nor compactions: before a compaction
 * discards unread revisions, it takes a view of them. A reader that is too slow for the bound on views meets a gap.
 */
export class ChangeFeed {
  /** Set it before the first read. Until then, the feed holds all history. */
  position: FeedPosition = { revision: 0 };
  readonly #state: State;
  readonly #holding: () => void;
  /** The oldest first. */
  readonly #views: HistoryView[] = [];
  /** The leases that were granted or have ended since the last read. Undefined if that is unknown. */
  #leases: Set<string> | undefined;
  /** The permission revision at the last read. */
  #usersRevision: number | undefined;
  /** The read under way. */
  #steps: ChangeSteps | undefined;

  constructor(state: State, holding: () => void) {
    this.#state = state;
    this.#holding = holding;
    state.compactionListeners.add(this.#beforeCompaction);
    state.leases.listeners.add(this.#leaseChanged);
    state.feeds.add(this);
  }

  /**
   * Returns the changes from `position` up to the state at this call, in which no large command may be writing. The first
   * read has all leases and users. Run the steps to their end, or close the feed. They throw COMPACTED at a gap.
   *
   * A reader that shows the changes before it has them all takes the users first, so that no key outruns a revocation.
   */
  read(users: "first" | "last" = "last"): ChangeSteps {
    const [leases, { revision }] = [this.#leases, this.#state.users.meta];
    const withUsers = revision !== this.#usersRevision;
    this.#leases = new Set();
    this.#usersRevision = revision;
    const present = new HistoryView(this.#state);
    this.#views.push(present);
    this.#steps = this.#changesUpTo(present, leases, withUsers ? users : undefined);
    return this.#untilEvicted(this.#steps);
  }

  get pinsObsoleteFiles(): boolean {
    return this.#views.some((view) => view.pinsObsoleteFiles);
  }

  /** Releases all views if they keep merged files. A read under way throws EvictedRead, and a later one may meet a gap. */
  evict(): void {
    if (!this.pinsObsoleteFiles) return;
    this.#steps = undefined;
    for (const view of this.#views.splice(0)) view.release();
  }

  /** Returns `FeedPosition.stamp` of a revision, or undefined if the history lacks it. No large command may be writing. */
  *stampOf(revision: number): Steps<number | undefined> {
    const view = new HistoryView(this.#state);
    try {
      return revision < view.compactRevision || revision > view.revision
        ? undefined
        : yield* view.stampOf(revision);
    } finally {
      view.release();
    }
  }

  close(): void {
    this.#state.compactionListeners.delete(this.#beforeCompaction);
    this.#state.leases.listeners.delete(this.#leaseChanged);
    this.#state.feeds.delete(this);
    for (const view of this.#views.splice(0)) view.release();
  }

  *#untilEvicted(steps: ChangeSteps): ChangeSteps {
    for (;;) {
      if (this.#steps !== steps) throw new EvictedRead();
      const { done, value } = steps.next();
      if (done) return;
      yield value;
    }
  }

  *#changesUpTo(
    present: HistoryView,
    leases: Set<string> | undefined,
    users?: "first" | "last",
  ): ChangeSteps {
    if (users === "first") yield* present.users();
    for (const held of this.#views.slice(0, this.#views.indexOf(present))) {
      if (held.revision > this.position.revision) yield* this.#keysOf(held);
      this.#views.shift()!.release();
    }
    yield* this.#keysOf(present);
    yield* leases === undefined ? present.allLeases() : present.leases(leases);
    if (users === "last") yield* present.users();
    assert(this.#views[0] === present, "a feed releases its views in their order");
    this.#views.shift()!.release();
  }

  *#keysOf(view: HistoryView): ChangeSteps {
    const { revision: after, stamp: wanted } = this.position;
    if (after < view.compactRevision)
      throw new KvraftError("COMPACTED", `the history was compacted beyond revision ${after}`);
    const found = yield* view.stampOf(after);
    if (after > view.revision || (wanted !== undefined && wanted !== found))
      throw new KvraftError("COMPACTED", `the cluster was reverted to before revision ${after}`);
    this.position = { revision: after, stamp: found };
    yield* view.keysAfter(after, (revision, stamp) => {
      this.position = { revision, stamp };
    });
  }

  readonly #beforeCompaction = (revision: number): void => {
    const views = this.#views;
    if (revision <= (views.at(-1) ?? this.position).revision) return;
    const heldBytes = this.#state.events.bytes - (views[0]?.historyBytes ?? 0);
    if (views.length >= (heldBytes < heldBytesMax ? viewsMax : viewsMin)) return;
    views.push(new HistoryView(this.#state));
    this.#holding();
  };

  readonly #leaseChanged = (id: string | undefined): void => {
    if (id === undefined) this.#leases = undefined;
    else this.#leases?.add(id);
  };
}
