import type { Clock } from "../../env/clock.ts";
import { type Bytes, emptyBytes, equalBytes, toHex, toUtf8 } from "../../lib/bytes.ts";
import { defaultKeySeparators, keySeparatorOf } from "../../lib/key-separators.ts";
import type { KeyRange } from "../../wire/key-range.ts";
import {
  countedNameBytesMax,
  loadStepMs,
  type MemberLoad,
  type RequestSender,
  slowRequestsMax,
} from "../../wire/reports/activity-report.ts";
import { slashByte } from "../../wire/reports/usage-page.ts";
import type { Transaction, TxnOperation } from "../../wire/transaction/transaction.ts";
import { type Branches, conflictOf } from "./conflicts.ts";
import { HeavyHitters, hashStart, mixHigh, mixLow, operationsIn, Tally } from "./heavy-hitters.ts";
import { LoadHistory, type LoadStep, notableRows } from "./load-history.ts";
import {
  describeSender,
  type MeteredRequest,
  type MeteredSender,
  rangeEndOf,
  sharedLengthOf,
  type UserNames,
  withoutPort,
} from "./metered-request.ts";

/**
 * A key counts for its first three prefixes and its longest one. The longest alone would hide a flood of `jobs/ID/state`.
 */
const upperLevels = 3;

interface ClientName {
  readonly principal: number | undefined;
  readonly name: Bytes;
  readonly high: number;
  readonly low: number;
}

interface SentEvent {
  readonly key: Bytes;
  readonly record?: { readonly value: Bytes } | undefined;
  readonly previous?: { readonly value: Bytes } | undefined;
}

/** Counts the load that this member's own clients cause, by prefix, key and client. */
export class ActivityCounter {
  readonly separators: Bytes;
  /** The conflicts since the start, by protocol. */
  readonly conflicts = new Map<string, number>();
  readonly #clock: Clock;
  readonly #users: UserNames;
  readonly #total = new Tally();
  readonly #prefixes = Array.from({ length: upperLevels + 1 }, () => new HeavyHitters());
  readonly #otherPrefixes = this.#prefixes.map(() => new HeavyHitters());
  readonly #keys = new HeavyHitters();
  /** In `#keys`, a flood of other requests would displace the few keys with conflicts. */
  readonly #conflictKeys = new HeavyHitters();
  readonly #clients = new HeavyHitters();
  readonly #names = new WeakMap<object, ClientName>();
  /** A reused buffer for the counts that are being added to the tables. */
  readonly #counts = new Tally();
  /**
   * The pages of watch events sent in this event loop iteration. Watchers share pages, so each page's keys are counted once,
   * for all its receivers.
   */
  readonly #pages = new Map<readonly SentEvent[], { receivers: number; readonly bytes: number }>();
  readonly #history = new LoadHistory();
  readonly #slow: MemberLoad["slow"] = [];
  #stepBeganMs: number;

  constructor(clock: Clock, users: UserNames, keySeparators = defaultKeySeparators) {
    this.separators = toUtf8(keySeparators);
    this.#clock = clock;
    this.#users = users;
    this.#stepBeganMs = clock.monotonicMs();
  }

  ended(request: MeteredRequest, nowMs: number): void {
    const counts = this.#one(request.isWrite, Math.max(0, request.movedBytes - request.otherBytes));
    counts.timed = 1;
    counts.sumMs = nowMs - request.arrivedMs;
    this.#add(request, request.key, request.rangeEnd);
  }

  /** Counts a call for a lease, or for the lock with these keys. It is not timed, because waiting for a lock is no load. */
  called(sender: MeteredSender, isWrite: boolean, keys?: Bytes | KeyRange): void {
    this.#one(isWrite, 0);
    if (keys === undefined || keys instanceof Uint8Array) this.#add(sender, keys, emptyBytes);
    else this.#add(sender, keys.start, rangeEndOf(keys));
  }

  /** Notes that a request asks for a new lease. The request itself is counted as any other. */
  askedForLease(sender: MeteredSender): void {
    this.#counts.clear().grants = 1;
    this.#add(sender, undefined, emptyBytes);
  }

  /** Counts a part of an answer that is sent after `ended`. */
  sentBytes(request: MeteredRequest, bytes: number): void {
    this.#counts.clear().bytes = bytes;
    this.#add(request, request.key, request.rangeEnd);
  }

  /**
   * Records that a request accesses `keys`. The first keys of a request are charged with its duration and the size of its
   * reply. Further keys are counted at once.
   */
  touch(request: MeteredRequest, keys: Bytes | KeyRange, isWrite: boolean, valueBytes = 0): void {
    const key = keys instanceof Uint8Array ? keys : keys.start;
    const rangeEnd = keys instanceof Uint8Array ? emptyBytes : rangeEndOf(keys);
    if (request.key === undefined) {
      request.key = key;
      request.rangeEnd = rangeEnd;
      request.isWrite = isWrite;
    } else {
      request.otherBytes += this.#one(isWrite, key.length + valueBytes).bytes;
      this.#add(request, key, rangeEnd);
    }
  }

  /** Counts what a transaction sets out to do, whichever branch will run. */
  touchAll(request: MeteredRequest, { comparisons, ifTrue, ifFalse }: Transaction): void {
    this.#touchEach(request, ifTrue);
    // The `else` of `whileHeld` has only grants, which serve to fail the transaction.
    if (request.key === undefined && ifFalse.some(({ type }) => type !== "grant"))
      this.#touchEach(request, ifFalse);
    if (request.key !== undefined) return;
    const changesLease = ifTrue.some(({ type }) => type === "grant" || type === "revoke");
    for (const { keys } of comparisons) this.touch(request, keys, changesLease);
  }

  /** Counts the conflict of a transaction, if any. No result says which condition was false, so all their keys count. */
  decided(sender: MeteredSender, transaction: Transaction, branches: Branches): void {
    const conditions = conflictOf(transaction, branches);
    if (conditions === undefined) return;
    this.conflicts.set(sender.protocol, (this.conflicts.get(sender.protocol) ?? 0) + 1);
    this.#counts.clear().conflicts = 1;
    this.#add(sender, undefined, emptyBytes);
    let last: Bytes | undefined;
    for (const { keys } of conditions) {
      if (!(keys instanceof Uint8Array))
        this.#addKey(keys.start, sharedLengthOf(keys.start, rangeEndOf(keys)), this.#conflictKeys);
      else if (last === undefined || !equalBytes(last, keys)) {
        this.#addKey(keys, -1, this.#conflictKeys);
        last = keys;
      }
    }
  }

  sentEvents(receiver: MeteredSender, events: readonly SentEvent[]): void {
    if (events.length === 0) return;
    let page = this.#pages.get(events);
    if (page === undefined) {
      page = { receivers: 0, bytes: events.reduce((sum, event) => sum + bytesOf(event), 0) };
      this.#pages.set(events, page);
    }
    page.receivers++;
    this.#counts.clear().events = events.length;
    this.#counts.bytes = page.bytes;
    this.#add(receiver, undefined, emptyBytes);
  }

  wasSlow(request: MemberLoad["slow"][number]): void {
    if (this.#slow.unshift(request) > slowRequestsMax) this.#slow.pop();
  }

  describe(sender: MeteredSender): RequestSender {
    return describeSender(sender, this.#users);
  }

  iterationEnded(): void {
    if (this.#pages.size === 0) return;
    for (const [events, { receivers }] of this.#pages) {
      this.#counts.clear().events = receivers;
      for (const event of events) {
        this.#counts.bytes = receivers * bytesOf(event);
        this.#addKey(event.key, -1);
      }
    }
    this.#pages.clear();
  }

  tick(): void {
    this.iterationEnded();
    if (this.#clock.monotonicMs() - this.#stepBeganMs < loadStepMs) return;
    const step = this.#step();
    this.#history.add(step);
    this.#stepBeganMs += step.ms;
    for (const table of [
      this.#total,
      this.#keys,
      this.#conflictKeys,
      this.#clients,
      ...this.#prefixes,
      ...this.#otherPrefixes,
    ])
      table.clear();
  }

  report(): MemberLoad {
    this.tick();
    return { ...this.#history.ratesWith(this.#step()), slow: [...this.#slow] };
  }

  #step(): LoadStep {
    const total = { ...this.#total };
    const copy = (...tables: HeavyHitters[]): LoadStep["keys"] => {
      const kept = notableRows(
        tables.flatMap(({ rows }) => rows),
        ({ counts }) => counts,
        total,
      );
      return new Map(kept.map(({ name, counts }) => [toHex(name), { ...counts }]));
    };
    const keys = copy(this.#keys);
    for (const [name, counts] of copy(this.#conflictKeys))
      keys.set(name, { ...(keys.get(name) ?? counts), conflicts: counts.conflicts });
    return {
      ms: this.#clock.monotonicMs() - this.#stepBeganMs,
      total: new Map(operationsIn(total) + total.bytes + total.conflicts > 0 ? [["", total]] : []),
      prefixes: copy(...this.#prefixes),
      otherPrefixes: copy(...this.#otherPrefixes),
      keys,
      clients: copy(this.#clients),
    };
  }

  #touchEach(request: MeteredRequest, operations: readonly TxnOperation[]): void {
    for (const each of operations) {
      if (each.type === "transaction") this.#touchEach(request, each.transaction.ifTrue);
      else if (each.type === "put") this.touch(request, each.key, true, each.value?.length);
      else if (each.type === "grant") this.askedForLease(request);
      else if (each.type === "query") this.touch(request, each.query.range, false);
      else if ("key" in each) this.touch(request, each.key, each.type !== "get");
      else if ("range" in each) this.touch(request, each.range, each.type !== "range");
    }
  }

  #one(isWrite: boolean, bytes: number): Tally {
    const counts = this.#counts.clear();
    if (isWrite) counts.writes = 1;
    else counts.reads = 1;
    counts.bytes = bytes;
    return counts;
  }

  #add(sender: MeteredSender, key: Bytes | undefined, rangeEnd: Bytes): void {
    let known = this.#names.get(sender.client);
    if (known === undefined || known.principal !== sender.login?.principal) known = this.#name(sender);
    this.#total.add(this.#counts);
    this.#clients.add(known.name, known.name.length, known.high, known.low, this.#counts);
    if (key !== undefined) this.#addKey(key, sharedLengthOf(key, rangeEnd));
  }

  #name(sender: MeteredSender): ClientName {
    const name = toUtf8(JSON.stringify(withoutPort(this.describe(sender))));
    const known = {
      principal: sender.login?.principal,
      name,
      high: name.reduce(mixHigh, hashStart),
      low: name.reduce(mixLow, hashStart),
    };
    this.#names.set(sender.client, known);
    return known;
  }

  /** One pass over the key gives the hashes of all its prefixes. `shared` is the result of `sharedLengthOf`. */
  #addKey(key: Bytes, shared: number, keyTable = this.#keys): void {
    const counts = this.#counts;
    const length = Math.min(countedNameBytesMax, shared < 0 ? key.length : shared);
    const separator = keySeparatorOf(key, this.separators, 0, length);
    const tables = separator === slashByte ? this.#prefixes : this.#otherPrefixes;
    let high = hashStart;
    let low = hashStart;
    let prefixHigh = high;
    let prefixLow = low;
    let prefixLength = 0;
    let level = 0;
    for (let at = 0; at < length; at++) {
      const byte = key[at]!;
      high = mixHigh(high, byte);
      low = mixLow(low, byte);
      if (byte !== separator || at === 0) continue;
      if (level < upperLevels) tables[level]!.add(key, at + 1, high, low, counts);
      level++;
      prefixHigh = high;
      prefixLow = low;
      prefixLength = at + 1;
    }
    if (level > upperLevels) tables[upperLevels]!.add(key, prefixLength, prefixHigh, prefixLow, counts);
    if (level === 0 || separator !== slashByte)
      this.#prefixes[upperLevels]!.add(key, 0, hashStart, hashStart, counts);
    if (level === 0) this.#otherPrefixes[upperLevels]!.add(key, 0, hashStart, hashStart, counts);
    if (shared < 0) keyTable.add(key, length, high, low, counts);
  }
}

function bytesOf({ key, record, previous }: SentEvent): number {
  return key.length + (record?.value.length ?? 0) + (previous?.value.length ?? 0);
}
