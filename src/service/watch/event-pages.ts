import type { Clock } from "../../env/clock.ts";
import { shareMs, TimeShare } from "../../env/scheduler.ts";
import type { StateReader } from "../../kv/state-reader.ts";
import { advice } from "../../lib/advice.ts";
import { ColdRead } from "../../lib/cold-read.ts";
import { KvraftError } from "../../lib/error.ts";
import type { RowPlace } from "../../wire/history/event.ts";
import type { EventPage, PageEvent, Selection } from "../../wire/history/watch-messages.ts";
import { isInRange } from "../../wire/key-range.ts";
import type { KeyRecord } from "../../wire/key-record.ts";
import { LastRecords } from "./last-records.ts";
import { indexOfRevision, type RecentEvents } from "./recent-events.ts";
import { SharedPages, type Step } from "./shared-pages.ts";
import { eventPageBytes, pageEventBytes, recentBytesMax, timeScaleMax } from "./watch-limits.ts";
import type { KeptEvent, Watcher } from "./watcher.ts";

/** While a page of events is built, the time budget is checked once per this many events. */
const eventsPerLook = 32;
/** A watcher that has to wait for the disk prefetches the values of up to this many events at once. */
const aheadEventsMax = 64;
const aheadBytesMax = 512 * 1024;
/**
 * Aligns the ends of pages (batches of events), so that watchers can share the pages that follow. Once a page is a quarter
 * full, it ends before the next revision that is a multiple of this number. Example: two watchers start at revisions 5 and
 * 20. If both first pages end at 127, both watchers need the same next page, which starts at 128.
 */
const alignedRevisions = 128;

/** Builds the pages (batches of events) for watchers. Watchers that need exactly the same events share one page. */
export class EventPages {
  readonly #clock: Clock;
  readonly #pageTime: TimeShare;
  readonly #machine: StateReader;
  readonly #recent: RecentEvents;
  readonly #shared = new SharedPages();
  readonly #last = new LastRecords();
  #empty: EventPage = { events: [], upTo: 0 };

  constructor(clock: Clock, machine: StateReader, recent: RecentEvents) {
    this.#clock = clock;
    this.#pageTime = new TimeShare(clock, shareMs.eventPage);
    this.#machine = machine;
    this.#recent = recent;
  }

  clearCaches(): void {
    this.#shared.clear();
    this.#last.clear();
  }

  /** Returns an empty page, which says that there are no more events up to the revision `upTo`. */
  empty(upTo: number): EventPage {
    if (this.#empty.upTo !== upTo) this.#empty = { events: [], upTo };
    return this.#empty;
  }

  /**
   * Returns the next page (batch of events) to send to a watcher. `events` must contain all events of the watcher's group
   * (`watcher.bucket`), from the watcher's position to the place `end`, which is excluded.
   *
   * Returns undefined if compaction has discarded a value that the page needs. Throws a KvraftError if the store cannot be
   * read.
   */
  next(
    watcher: Watcher,
    events: readonly KeptEvent[],
    end: RowPlace,
    pageBytes = watcher.scale * eventPageBytes,
  ): Step | undefined {
    const { revision, passed, bucket } = watcher;
    const start = indexOfRevision(events, revision) + passed;
    if (start >= events.length) {
      const position =
        revision > end.revision
          ? { revision, part: 0, passed: 0 }
          : { ...end, passed: start - events.length };
      return {
        ...position,
        page: this.empty(end.revision - 1),
        bytes: 0,
        isNewest: events === bucket.recent,
      };
    }
    const nowMs = this.#clock.monotonicMs();
    const shared = this.#shared.find(watcher, nowMs);
    if (shared !== undefined) return shared;
    try {
      const step = this.#make(watcher, events, start, end, pageBytes);
      if (step !== undefined) this.#shared.keep(watcher, step, nowMs);
      return step;
    } finally {
      this.#recent.trim();
    }
  }

  /**
   * Copies the values of recent events into the cache, just before the history up to `revision` is discarded. Without the
   * copies, watchers that are slightly behind would fail with ErrCompacted. Works backwards from `revision`, and stops at a
   * time or memory limit.
   */
  preserve(revision: number): void {
    const { events } = this.#recent;
    const time = new TimeShare(this.#clock, shareMs.preserveEvents);
    time.begin();
    let bytes = 0;
    for (let at = indexOfRevision(events, revision + 1) - 1; at >= 0 && bytes < recentBytesMax / 2; at--) {
      if (this.#withRecords(events[at]!, { withPrevious: true }, true) === undefined || !time.hasTime())
        break;
      bytes += events[at]!.bytes;
    }
    this.#recent.trim();
  }

  #make(
    watcher: Watcher,
    events: readonly KeptEvent[],
    start: number,
    end: RowPlace,
    pageBytes: number,
  ): Step | undefined {
    this.#pageTime.restart(Math.min(watcher.scale, timeScaleMax));
    const { selection, bucket } = watcher;
    const isRecent = events === bucket.recent;
    const chosen: PageEvent[] = [];
    let at = start;
    let bytes = 0;
    for (; at < events.length && bytes < pageBytes; at++) {
      if (
        bytes >= pageBytes / 4 &&
        bucket.watcherCount > 1 &&
        blockOf(events[at]!) > blockOf(events[at - 1]!)
      )
        break;
      if ((at - start) % eventsPerLook === eventsPerLook - 1 && !this.#pageTime.hasTime()) break;
      if (!isWanted(selection, events[at]!)) continue;
      let event: PageEvent | undefined;
      try {
        event = this.#withRecords(events[at]!, selection, isRecent);
        if (event !== undefined && selection.withOrigins)
          event = { ...event, origin: this.#machine.originOf(event.revision) };
      } catch (error) {
        if (!(error instanceof ColdRead)) throw error;
        if (at > start) break;
        throw this.#fetchAhead(events.slice(at + 1, at + aheadEventsMax), selection, isRecent, error);
      }
      if (event === undefined) return undefined;
      const eventBytes =
        pageEventBytes +
        event.key.length +
        (event.origin?.user?.length ?? 0) +
        (event.record?.value.length ?? 0) +
        (event.previous?.value.length ?? 0);
      // End the page before a large event: the event may fit into a frame only when it is sent alone.
      if (bytes >= eventPageBytes && bytes + eventBytes > 2 * pageBytes) break;
      chosen.push(event);
      bytes += eventBytes;
    }
    const revision = events[at]?.revision ?? end.revision;
    const isAtEnd = at === events.length;
    return {
      page: { events: chosen, upTo: revision - 1, isRecent },
      revision,
      part: isAtEnd ? end.part : revision === watcher.revision ? watcher.part : 0,
      passed: isAtEnd ? 0 : at - indexOfRevision(events, revision),
      bytes,
      isNewest: isAtEnd && isRecent,
    };
  }

  /**
   * Prefetches the values of `events` from disk, and returns the last fetch. With one wait for the disk per event, a watcher
   * would never catch up.
   */
  #fetchAhead(
    events: readonly KeptEvent[],
    selection: Selection,
    isRecent: boolean,
    first: ColdRead,
  ): ColdRead {
    let last = first;
    let bytes = first.bytes;
    for (const event of events.filter((each) => isWanted(selection, each)))
      for (const field of selection.withPrevious
        ? (["record", "previous"] as const)
        : (["record"] as const)) {
        if (bytes >= aheadBytesMax) return last;
        try {
          const found = this.#read(event, field, isRecent);
          if (typeof found === "object") bytes += found.value.length;
        } catch (error) {
          // Stop prefetching at any other error. The watcher gets that error when it reaches this event.
          if (!(error instanceof ColdRead)) return last;
          last = error;
          bytes += error.bytes;
        }
      }
    return last;
  }

  /**
   * Returns `event` with the key's new value, and with its old value if `withPrevious` is true. Reads the values from the
   * store if necessary. Returns undefined if compaction has removed one of them. `isRecent` says whether to cache the values
   * for other watchers.
   */
  #withRecords(
    event: KeptEvent,
    { withPrevious, mayLackPrevious }: Pick<Selection, "withPrevious" | "mayLackPrevious">,
    isRecent: boolean,
  ): PageEvent | undefined {
    const record = this.#read(event, "record", isRecent);
    const found = withPrevious ? this.#previous(event, record, isRecent) : undefined;
    const previous = found === "unread" && mayLackPrevious === true ? undefined : found;
    if (record === "unread" || previous === "unread") return undefined;
    return { kind: event.kind, revision: event.revision, key: event.key, record, previous };
  }

  #previous(event: KeptEvent, record: KeptEvent["record"], isRecent: boolean): KeptEvent["previous"] {
    const mayBeKept =
      !isRecent && typeof record === "object" && event.revision > this.#machine.compactRevision;
    const kept = mayBeKept ? this.#last.exchange(event.key, record) : undefined;
    return kept ?? this.#read(event, "previous", isRecent);
  }

  #read(event: KeptEvent, field: "record" | "previous", isRecent: boolean): KeyRecord | undefined | "unread" {
    const { key, revision } = event;
    const at = field === "record" ? revision : revision - 1;
    if (event[field] !== "unread" || at < this.#machine.compactRevision) return event[field];
    const record = this.#machine.getRecordAt(key, at);
    if (field === "record" && record?.modified !== revision)
      throw new KvraftError("CORRUPTION", {
        action: "read the events",
        problem: `a value of revision ${revision} is missing`,
        advice: advice.replaceNode,
      });
    if (isRecent) this.#recent.keep(event, field, record);
    return record;
  }
}

function blockOf({ revision }: KeptEvent): number {
  return Math.floor(revision / alignedRevisions);
}

function isWanted({ range, kinds }: Selection, { kind, key }: KeptEvent): boolean {
  return kinds.includes(kind) && isInRange(range, key);
}
