import { advice } from "../../lib/advice.ts";
import { type Bytes, copyBytes } from "../../lib/bytes.ts";
import { ColdRead, coldReadsMax, patiently } from "../../lib/cold-read.ts";
import { KvraftError } from "../../lib/error.ts";
import type { RowPlace } from "../../wire/history/event.ts";
import { unknownWallMs } from "../../wire/history/event.ts";
import type { KeyPut, PlainRow, StateChange } from "../../wire/history/state-change.ts";
import type { Steps } from "../execution.ts";
import { leasePrefix, signingKeysKey, userKey, usersPrefix } from "../keys.ts";
import { attachedRowKey, decodeLeaseTimes, leaseIdIn, leaseRowKey } from "../lease/lease-rows.ts";
import { Pin } from "../pinned/pin.ts";
import type { State } from "../state.ts";
import { type Event, type EventRow, newEventIterator, restOfRow } from "./event-reader.ts";

/** Yields changes, and undefined where its caller should pause for a moment, as after a cold read. */
export type ChangeSteps = Generator<StateChange | undefined, void, undefined>;

/** One step of a scan visits this many rows and tombstones. */
const stepRows = 1024;
/** Limits on the number and the total size of the values that `#readAhead` fetches at once. */
const [aheadEventsMax, aheadBytesMax] = [64, 512 * 1024];

/** The state of one moment with its history, read as changes. Until `release`, no compaction takes anything from it. */
export class HistoryView {
  readonly revision: number;
  readonly compactRevision: number;
  /** `EventLog.bytes` at that moment. */
  readonly historyBytes: number;
  readonly #state: State;
  readonly #pin: Pin;
  readonly #openRow: EventRow | undefined;

  /** Requires that no large command is writing. */
  constructor(state: State) {
    this.revision = state.revision;
    this.compactRevision = state.compactRevision;
    this.historyBytes = state.events.bytes;
    this.#state = state;
    this.#openRow = state.events.copyOpenRow();
    this.#pin = new Pin(state, state.revision, undefined);
    this.#pin.keep();
  }

  get pinsObsoleteFiles(): boolean {
    return this.#pin.pinsObsoleteFiles;
  }

  release(): void {
    this.#pin.release();
  }

  /** Returns `FeedPosition.stamp` of a revision. */
  *stampOf(revision: number): Steps<number> {
    return (yield* this.#restOfRow({ revision, part: 0 }))?.wallMs ?? unknownWallMs;
  }

  /** Yields the revisions after `after` with their keys. Calls `passed` at the end of each. */
  *keysAfter(after: number, passed: (revision: number, stamp: number) => void): ChangeSteps {
    let stamp: number | undefined;
    for (let place = { revision: after + 1, part: 0 }; place.revision <= this.revision;) {
      const row = yield* this.#restOfRow(place);
      if (row === undefined) throw incomplete(place.revision);
      const ahead = yield* this.#readAhead(row.events);
      for (const [at, { revision, kind, key, isLast, principal }] of row.events.entries()) {
        if (stamp === undefined) {
          stamp = row.wallMs;
          const wallMs = this.#state.events.exactTimeOf(revision) ?? stamp;
          yield { kind: "revision", revision, wallMs, principal, isExpiry: kind === "expired" };
        }
        if (kind !== "put") yield { kind: "delete", key };
        else yield ahead[at] ?? (yield* this.#read(() => this.#putOf(key, revision)));
        if (!isLast) continue;
        passed(revision, stamp);
        stamp = undefined;
      }
      const { revision, part, isLast } = row.events.at(-1)!;
      place = isLast ? { revision: revision + 1, part: 0 } : { revision, part: part + 1 };
    }
  }

  *leases(ids: Iterable<string>): ChangeSteps {
    for (const id of ids) yield { kind: "lease", id, ttlMs: yield* this.#read(() => this.#ttlOf(id)) };
  }

  *allLeases(): ChangeSteps {
    yield { kind: "forget leases" };
    for (const row of this.#rows(Uint8Array.of(leasePrefix), Uint8Array.of(leasePrefix + 1)))
      yield row && { kind: "lease", id: leaseIdIn(row.key), ttlMs: decodeLeaseTimes(row.value).ttlMs };
  }

  *users(): ChangeSteps {
    const rows: PlainRow[] = [];
    for (const row of this.#rows(Uint8Array.of(usersPrefix), signingKeysKey)) {
      if (row === undefined) yield;
      else rows.push(row);
    }
    yield { kind: "users", rows };
  }

  /**
   * Reads the records that the first `events` have put. Disk reads are issued together, as one at a time would be too slow.
   */
  *#readAhead(events: readonly Event[]): Steps<(KeyPut | undefined)[]> {
    const puts: (KeyPut | undefined)[] = [];
    for (let round = 0; round < coldReadsMax; round++) {
      let [bytes, isWaiting] = [0, false];
      for (let at = 0; at < Math.min(events.length, aheadEventsMax) && bytes < aheadBytesMax; at++) {
        const { kind, key, revision } = events[at]!;
        if (kind !== "put") continue;
        const found =
          puts[at] ?? this.#state.store.withoutBlocking(() => this.#putOf(key, revision), undefined);
        if (found instanceof ColdRead) isWaiting = true;
        else puts[at] = found;
        bytes += found instanceof ColdRead ? found.bytes : found.record.value.length;
      }
      if (!isWaiting) break;
      yield;
    }
    return puts;
  }

  #putOf(key: Bytes, revision: number): KeyPut {
    const record = this.#pin.getRecord(userKey(key), { sequence: revision });
    if (record?.modified !== revision) throw incomplete(revision);
    if (record.lease === undefined) return { kind: "put", key, record, ttlMs: 0, isPinned: false };
    const isPinned = (this.#pin.getHead(attachedRowKey(record.lease, key))?.valueBytes ?? 0) > 0;
    return { kind: "put", key, record, ttlMs: this.#ttlOf(record.lease), isPinned };
  }

  #ttlOf(id: string): number {
    const row = this.#pin.getRecord(leaseRowKey(id));
    return row === undefined ? 0 : decodeLeaseTimes(row.value).ttlMs;
  }

  #restOfRow(place: RowPlace): Steps<ReturnType<typeof restOfRow>> {
    return this.#read(() => restOfRow(newEventIterator(this.#pin), this.#openRow, place));
  }

  *#rows(start: Bytes, end: Bytes): Generator<PlainRow | undefined, void, undefined> {
    for (let from = start; ; yield) {
      const { rows, next } = yield* this.#read(() => this.#someRows(from, end));
      yield* rows;
      if (next === undefined) return;
      from = next;
    }
  }

  #someRows(start: Bytes, end: Bytes): { readonly rows: PlainRow[]; readonly next?: Bytes } {
    const iterator = this.#pin.newIterator({ showsDeletions: true, range: { start, end } });
    try {
      const rows: PlainRow[] = [];
      iterator.seek(start);
      for (let visits = 0; iterator.valid() && iterator.compareKey(end) < 0; visits++, iterator.next()) {
        const key = copyBytes(iterator.key());
        if (visits === stepRows) return { rows, next: key };
        if (!iterator.isDeleted()) rows.push({ key, value: copyBytes(iterator.value()) });
      }
      return { rows };
    } finally {
      iterator.close();
    }
  }

  #read<Found>(read: () => Found): Steps<Found> {
    return patiently(this.#state.store, read);
  }
}

function incomplete(revision: number): KvraftError {
  return new KvraftError("CORRUPTION", {
    action: "read the history",
    problem: `a part of revision ${revision} is missing`,
    advice: advice.replaceNode,
  });
}
