/**
 * Makes sure that each command is applied only once, even when its client sends it several times (section 6.3 of the Raft
 * thesis). The table remembers which commands of each session were applied, and their results. It is part of the replicated
 * state: every replica makes the same change at the same log index, and the table reads no local clock.
 *
 * A session is the numbered commands of one client. It opens with its first command. After that, the table admits only the
 * command with the next number. A repeated command gets the original result. A session ends after `sessionLifeMs` without a
 * command. If the table is full, a new session evicts the least recently used one.
 *
 * The table forgets a session that has ended. A late retry of the first command must not reopen that session, or the command
 * would be applied twice. So the table checks when the client created the session (`bornMs`). It opens the session only if
 * both are true:
 * - The session is at most `sessionLifeMs` old.
 * - The session was created later than every session that the table has evicted.
 *
 * An expired session fails the first test, because it was last active no earlier than its creation, and an evicted one fails
 * the second. The table sees only committed entries, so it does not matter which leaders have appended the copies.
 *
 * All sessions together may keep gigabytes of results. So the results of the least recently used ones are only in the store:
 * these sessions are "parked". That is not replicated, and changes no answer.
 */

import { assert } from "../lib/assert.ts";
import { type Bytes, copyBytes, emptyBytes } from "../lib/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../lib/codec.ts";
import { type Linked, LinkedList } from "../lib/linked-list.ts";
import type { SessionStamp } from "../wire/command-head.ts";
import { type Status, statusNumber, statusOf } from "../wire/result-status.ts";
import {
  keptPayloadBytesMax,
  keptPayloadsBytesMax,
  sessionLifeMs,
  sessionResultsMax,
  sessionsMax,
} from "../wire/state-limits.ts";
import { isCounterStatus } from "../wire/transaction/counter-failure.ts";
import { goneResult, noBranches } from "./branches.ts";
import { type KeptPayload, KeptPayloads, newPayload } from "./kept-payloads.ts";
import type { Result } from "./result.ts";

/**
 * A command's result, kept to answer retries. `payload` is the data that the command returned. It is undefined if the data
 * was too long to keep, or was dropped later to free memory.
 */
interface KeptResult {
  readonly status: Status;
  readonly revision: number;
  readonly payload: Bytes | undefined;
  /** See branches.ts. */
  readonly branches?: number;
}

interface Session {
  readonly name: string;
  /** The id of the user who opened the session. Commands of other users get ErrSessionEnded. */
  readonly principal: number;
  readonly bornMs: number;
  /**
   * The time of the session's last command, in ms on the cluster's lease clock. Never earlier than the session's creation
   * time, `bornMs`.
   */
  activeMs: number;
  /** The log index of the session's last command. `load` uses it to restore the least-recently-used order of sessions. */
  activeIndex: number;
  /** Sequence number of the last command that was applied. */
  last: number;
  /** The sequence number of `results[0]`. Earlier results were acknowledged by the client and dropped. */
  first: number;
  /** Undefined while the session is parked. */
  results: KeptResult[] | undefined;
  /** The estimated memory of `results`. */
  heldBytes: number;
  /**
   * The size and log index of each payload (a result's data) in `results`, oldest first. Used to enforce the memory limit
   * for payloads, which all sessions share. Undefined until first needed, because most sessions have no payloads.
   */
  payloads: KeptPayload<Session>[] | undefined;
  /** Whether the store has a record of the session. */
  isStored: boolean;
  hasEnded: boolean;
  /** The session's nodes in the linked lists `#byActivity` and `#byChange` of `SessionTable`. */
  readonly byActivity: SessionLink;
  readonly byChange: SessionLink;
}

/** A linked-list node that points to a session. */
interface SessionLink extends Linked<SessionLink> {
  readonly session: Session;
}

/** A change of one session. `record` is the session's new encoded state, or undefined if the session has ended. */
export interface SessionChange {
  readonly name: string;
  readonly record: Bytes | undefined;
}

/** The records of the sessions in the store. */
export interface SessionRecords {
  read(name: string): Bytes;
  write(change: SessionChange): void;
}

/** The simulator lowers these limits, because its short runs would never reach them. */
export const sessionLimits = {
  count: sessionsMax,
  lifeMs: sessionLifeMs,
  /** Results take at most this much memory. That holds those of all requests that a server has in flight, several times. */
  heldBytes: 16 * 1024 * 1024,
};
/** The estimated memory of a result, and what a payload adds to that besides its bytes. */
const resultBytes = 64;
const payloadBytes = 192;

/** Each time a session opens, up to this many expired sessions are removed. The limit keeps that cleanup short. */
const expiredPerOpening = 8;

/**
 * The decision about a command:
 * - `apply`: it is applied
 * - `duplicate`: it was applied before, and its client gets the same result again
 * - `refuse`: it is not applied, and its client gets the status
 */
export type SessionVerdict =
  | { readonly kind: "apply" }
  | { readonly kind: "duplicate"; readonly result: Result }
  | { readonly kind: "refuse"; readonly status: "ErrSessionEnded" | "ErrOutOfOrder" };

const apply: SessionVerdict = { kind: "apply" };
const ended: SessionVerdict = { kind: "refuse", status: "ErrSessionEnded" };
const outOfOrder: SessionVerdict = { kind: "refuse", status: "ErrOutOfOrder" };

export class SessionTable {
  readonly #sessions = new Map<string, Session>();
  /** All sessions, the least recently used first: those of `#parked`, and then those of `#byActivity`. */
  readonly #parked = new LinkedList<SessionLink>();
  readonly #byActivity = new LinkedList<SessionLink>();
  /**
   * The sessions that must still be saved to the store, or deleted from it. The order matters when a new session has the
   * same name as an ended one, because both then use the same store key. The old session must be deleted before the new one
   * is saved.
   */
  readonly #byChange = new LinkedList<SessionLink>();
  /**
   * A session can be opened only if its creation time (`bornMs`) is later than this time. When the table evicts a session,
   * it raises this time to at least that session's creation time. This prevents a late retry from reopening the evicted
   * session and applying a command twice.
   */
  #bornFloorMs: number;
  readonly #payloads = new KeptPayloads<Session>();
  readonly #sessionsMax: number;
  readonly #payloadsBytesMax: number;
  readonly #records: SessionRecords;
  readonly #heldBytesMax: number;
  #heldBytes = 0;

  constructor(
    records: SessionRecords,
    bornFloorMs = 0,
    most = sessionLimits.count,
    payloadsBytesMax = keptPayloadsBytesMax,
    heldBytesMax = sessionLimits.heldBytes,
  ) {
    this.#records = records;
    this.#heldBytesMax = heldBytesMax;
    this.#bornFloorMs = bornFloorMs;
    this.#sessionsMax = most;
    this.#payloadsBytesMax = payloadsBytesMax;
  }

  get size(): number {
    return this.#sessions.size;
  }

  get bornFloorMs(): number {
    return this.#bornFloorMs;
  }

  /**
   * Returns what to do with a command now: apply it, refuse it, or repeat the result of a duplicate. `stamp` gives the
   * command's session and sequence number. Changes nothing.
   */
  admit(stamp: SessionStamp, principal: number, clockMs: number): SessionVerdict {
    const session = this.#sessions.get(stamp.name);
    if (session === undefined || isExpired(session, clockMs)) {
      if (!this.#mayOpen(stamp, clockMs)) return ended;
      return stamp.sequence === 1 ? apply : outOfOrder;
    }
    if (session.bornMs !== stamp.bornMs || session.principal !== principal) return ended;
    if (stamp.sequence > session.last + 1) return outOfOrder;
    if (stamp.sequence === session.last + 1) {
      const kept = session.last - Math.max(stamp.acknowledged, session.first - 1);
      return kept >= sessionResultsMax ? outOfOrder : apply;
    }
    const result = this.#resultsOf(session)[stamp.sequence - session.first];
    return result === undefined ? ended : { kind: "duplicate", result: resultOf(result) };
  }

  /** Records the result of an applied command, for retries. `admit` must have returned `apply` for the command. */
  record(
    stamp: SessionStamp,
    principal: number,
    index: number,
    clockMs: number,
    result: Result,
    branches = noBranches,
  ): void {
    let session = this.#sessions.get(stamp.name);
    if (session !== undefined && isExpired(session, clockMs)) {
      this.#end(session);
      session = undefined;
    }
    session ??= this.#open(stamp, principal, clockMs);
    assert(stamp.sequence === session.last + 1, "a session applies its commands in order");
    this.#listOf(session).remove(session.byActivity);
    const results = session.results ?? this.#hold(session, this.#resultsOf(session));
    session.last = stamp.sequence;
    const kept = result.payload.length === 0 ? result : this.#keepPayload(session, index, result, branches);
    results.push(kept);
    this.#count(session, bytesOf(kept));
    const acknowledged = Math.min(stamp.acknowledged, session.last - 1) - session.first + 1;
    if (acknowledged > 0) {
      for (let at = 0; at < acknowledged; at++) this.#count(session, -bytesOf(results[at]!));
      // Fast path for dropping a single acknowledged result: unlike `splice`, `shift` allocates no array.
      if (acknowledged === 1) results.shift();
      else results.splice(0, acknowledged);
      session.first += acknowledged;
      if (session.payloads !== undefined) this.#dropAcknowledged(session, session.payloads);
    }
    while (this.#payloads.bytes > this.#payloadsBytesMax) this.#dropOldestPayload();
    session.activeMs = Math.max(clockMs, session.bornMs);
    session.activeIndex = index;
    this.#byActivity.add(session.byActivity);
    if (!session.byChange.isListed) this.#byChange.add(session.byChange);
    while (this.#heldBytes > this.#heldBytesMax) this.#park(this.#byActivity.first!.session);
  }

  /**
   * Drops the result payloads that the sessions of these users keep for retries. A retry then gets ErrResultGone. Call this
   * when the users lose permissions: a payload may contain values that its user is no longer allowed to read. The payloads
   * of failed commands stay, because they contain no values. A purge drops those of all users.
   */
  dropPayloadsOf(principals: ReadonlySet<number> | "all"): void {
    if (principals !== "all" && principals.size === 0) return;
    for (const session of this.#sessions.values()) {
      if (session.payloads === undefined || (principals !== "all" && !principals.has(session.principal)))
        continue;
      session.payloads = session.payloads.filter((place) => {
        if (!place.isOk) return true;
        this.#dropPayload(place);
        return false;
      });
    }
  }

  /** Dequeues up to `countMax` session changes that are not stored yet. The caller must write them to the store. */
  takeChanges(countMax = Number.POSITIVE_INFINITY): SessionChange[] {
    const changes: SessionChange[] = [];
    for (const place of this.#byChange) {
      if (changes.length >= countMax) break;
      const { session } = place;
      const record = session.hasEnded ? undefined : encodeSession(session, this.#resultsOf(session));
      changes.push({ name: session.name, record });
      session.isStored = !session.hasEnded;
      this.#byChange.remove(place);
    }
    return changes;
  }

  /** Whether any session has a change that is not written to the store yet. `takeChanges` returns these changes. */
  get hasChanges(): boolean {
    return this.#byChange.first !== undefined;
  }

  /** Adds the sessions whose records were read from the store. The records may come in any order. */
  load(records: Iterable<{ name: string; record: Bytes }>): void {
    const sessions: Session[] = [];
    let bytes = 0;
    for (const { name, record } of records) {
      const session = decodeSession(name, record);
      for (const result of session.results!) bytes += bytesOf(result);
      if (bytes > this.#heldBytesMax) session.results = undefined;
      sessions.push(session);
    }
    sessions.sort((a, b) => a.activeIndex - b.activeIndex);
    for (const session of sessions) {
      // The order of the records does not tell which are the least recently used, so all are parked or none.
      if (bytes > this.#heldBytesMax) session.results = undefined;
      else this.#hold(session, session.results!);
      this.#sessions.set(session.name, session);
      this.#listOf(session).add(session.byActivity);
    }
    const payloads = sessions.flatMap((session) => session.payloads ?? []);
    payloads.sort((a, b) => a.index - b.index);
    for (const place of payloads) this.#payloads.add(place);
  }

  /** Reads the results of a parked session from its record, which may still have payloads that were dropped since. */
  #resultsOf({ name, first, results, payloads = [] }: Session): KeptResult[] {
    if (results !== undefined) return results;
    const kept = new Set(payloads.map(({ sequence }) => sequence));
    return decodeSession(name, this.#records.read(name)).results!.map((result, at) =>
      result.payload?.length === 0 || kept.has(first + at) ? result : { ...result, payload: undefined },
    );
  }

  #hold(session: Session, results: KeptResult[]): KeptResult[] {
    session.results = results;
    for (const result of results) this.#count(session, bytesOf(result));
    return results;
  }

  #park(session: Session): void {
    // Write the changes in their order, because an earlier one may delete a record of the same name.
    while (session.byChange.isListed) this.#records.write(this.takeChanges(1)[0]!);
    this.#byActivity.remove(session.byActivity);
    this.#parked.add(session.byActivity);
    this.#count(session, -session.heldBytes);
    session.results = undefined;
  }

  #count(session: Session, bytes: number): void {
    session.heldBytes += bytes;
    this.#heldBytes += bytes;
    assert(session.heldBytes >= 0, "a session frees only the bytes that it holds");
  }

  #listOf({ results }: Session): LinkedList<SessionLink> {
    return results === undefined ? this.#parked : this.#byActivity;
  }

  get #quietest(): Session | undefined {
    return (this.#parked.first ?? this.#byActivity.first)?.session;
  }

  #dropAcknowledged({ first }: Session, payloads: KeptPayload<Session>[]): void {
    while (payloads.length > 0 && payloads[0]!.sequence < first) this.#payloads.remove(payloads.shift()!);
  }

  /**
   * Returns a copy of a result, which the session keeps to answer retries. The copy has no payload if the payload is larger
   * than `keptPayloadBytesMax` bytes.
   */
  #keepPayload(
    session: Session,
    index: number,
    { status, revision, payload }: Result,
    branches: number,
  ): KeptResult {
    if (payload.length > keptPayloadBytesMax) return { status, revision, payload: undefined, branches };
    const place = newPayload(session, session.last, index, payload.length, status === "OK");
    this.#payloads.add(place);
    session.payloads ??= [];
    session.payloads.push(place);
    return { status, revision, payload: copyBytes(payload), branches };
  }

  #dropOldestPayload(): void {
    const place = this.#payloads.oldest!;
    assert(place.owner.payloads!.shift() === place, "a session's payloads go in their order");
    this.#dropPayload(place);
  }

  /** The caller removes `place` from its session's list. */
  #dropPayload(place: KeptPayload<Session>): void {
    const { owner: session, sequence } = place;
    this.#payloads.remove(place);
    if (!session.byChange.isListed) this.#byChange.add(session.byChange);
    if (session.results === undefined) return;
    const at = sequence - session.first;
    this.#count(session, resultBytes - bytesOf(session.results[at]!));
    session.results[at] = { ...session.results[at]!, payload: undefined };
  }

  #mayOpen(stamp: SessionStamp, clockMs: number): boolean {
    return stamp.bornMs > this.#bornFloorMs && clockMs - stamp.bornMs <= sessionLimits.lifeMs;
  }

  #open(stamp: SessionStamp, principal: number, clockMs: number): Session {
    assert(stamp.sequence === 1, "a session opens with its first command");
    for (let removed = 0; removed < expiredPerOpening; removed++) {
      const quietest = this.#quietest;
      if (quietest === undefined || !isExpired(quietest, clockMs)) break;
      this.#end(quietest);
    }
    if (this.#sessions.size >= this.#sessionsMax) this.#evict(this.#quietest!);
    const { name, bornMs } = stamp;
    const numbers = { principal, bornMs, activeMs: clockMs, activeIndex: 0, last: 0, first: 1 };
    const session = newSession({ name, ...numbers, results: [], payloads: undefined, isStored: false });
    this.#sessions.set(name, session);
    return session;
  }

  /**
   * Removes a session before it expires, to make room. Also raises `#bornFloorMs`, so that only sessions created after this
   * one can be opened. Otherwise a late retry could reopen the removed session, and its command would be applied twice.
   */
  #evict(session: Session): void {
    this.#bornFloorMs = Math.max(this.#bornFloorMs, session.bornMs);
    this.#end(session);
  }

  #end(session: Session): void {
    session.hasEnded = true;
    this.#sessions.delete(session.name);
    this.#listOf(session).remove(session.byActivity);
    this.#count(session, -session.heldBytes);
    session.results = undefined;
    if (session.payloads !== undefined) for (const place of session.payloads) this.#payloads.remove(place);
    if (!session.isStored) this.#byChange.remove(session.byChange);
    else if (!session.byChange.isListed) this.#byChange.add(session.byChange);
  }
}

type Stored = Omit<Session, "hasEnded" | "heldBytes" | "byActivity" | "byChange">;

function newSession(stored: Stored): Session {
  const session = { ...stored, hasEnded: false, heldBytes: 0 } as Session;
  const places = { byActivity: newPlace(session), byChange: newPlace(session) };
  return Object.assign(session, places);
}

function newPlace(session: Session): SessionLink {
  return { session, previous: undefined, next: undefined, isListed: false };
}

function bytesOf({ payload }: KeptResult): number {
  return payload === undefined || payload.length === 0
    ? resultBytes
    : resultBytes + payloadBytes + payload.length;
}

/** Whether the session has ended, because its last command is more than `sessionLifeMs` ago. */
function isExpired(session: Session, clockMs: number): boolean {
  return clockMs - session.activeMs > sessionLimits.lifeMs;
}

/** Returns the answer to a retried command: its saved result. Returns ErrResultGone if the result's data was not kept. */
function resultOf({ status, revision, payload, branches = noBranches }: KeptResult): Result {
  // ErrResultGone would say that the transaction was applied.
  if (isCounterStatus(status)) return { status, revision, payload: payload ?? emptyBytes };
  return payload === undefined ? goneResult(revision, branches) : { status, revision, payload };
}

const sessionVersion = 2;
/** In an encoded session, this bit of a status says that branches follow. It is set only from level 5 on. */
const branchesFlag = 0x80;
/** In an encoded session, this value in a payload's size field means that the session has dropped the payload. */
const goneMark = 1;

/**
 * Encodes a session for the store, together with the results that it keeps for retries:
 *
 *     session := version u8 (2), principal varint, bornMs varint, activeMs varint, activeIndex varint,
 *                last varint, first varint, result*
 *     result  := status u8, [branches varint], revision varint, payload        `branches` if the status has 128 added
 *     payload := 0                                     the command returned no payload
 *              | 1                                     the payload was dropped
 *              | size varint, logIndex varint, data    `data` has `size - 1` bytes; `logIndex` is that of the command
 *
 * `first` and `last` are the sequence numbers of the oldest and the newest kept result. The session's other fields are
 * explained at `Session`.
 */
function encodeSession(session: Session, results: readonly KeptResult[]): Bytes {
  const writer = new ByteWriter(32 + 8 * results.length);
  writer.u8(sessionVersion);
  writer.varint(session.principal);
  writer.varint(session.bornMs);
  writer.varint(session.activeMs);
  writer.varint(session.activeIndex);
  writer.varint(session.last);
  writer.varint(session.first);
  let payloadsBefore = 0;
  for (const { status, revision, payload, branches = noBranches } of results) {
    writer.u8(statusNumber(status) | (branches === noBranches ? 0 : branchesFlag));
    if (branches !== noBranches) writer.varint(branches);
    writer.varint(revision);
    if (payload === undefined) writer.varint(goneMark);
    else if (payload.length === 0) writer.varint(0);
    else {
      writer.varint(payload.length + 1);
      writer.varint(session.payloads![payloadsBefore++]!.index);
      writer.raw(payload);
    }
  }
  assert(payloadsBefore === (session.payloads?.length ?? 0), "a session lists the payloads of its results");
  return writer.take();
}

function decodeSession(name: string, record: Bytes): Session {
  const reader = new ByteReader(record);
  const version = reader.u8();
  if (version !== sessionVersion)
    throw new DecodeError(`a session has version ${version}, but this kvraft reads ${sessionVersion}`);
  const principal = reader.varint();
  const bornMs = reader.varint();
  const activeMs = reader.varint();
  const activeIndex = reader.varint();
  const last = reader.varint();
  const first = reader.varint();
  if (last - first >= sessionResultsMax) throw new DecodeError("a session holds more results than are kept");
  const numbers = { principal, bornMs, activeMs, activeIndex, last, first };
  const session = newSession({ name, ...numbers, results: [], payloads: undefined, isStored: true });
  for (let sequence = first; sequence <= last; sequence++) decodeKeptResult(reader, session, sequence);
  reader.end();
  return session;
}

/**
 * Decodes the stored result of command number `sequence`, and appends it to `session.results`, which answers retries. If the
 * result has a payload, also lists the payload in `session.payloads`.
 */
function decodeKeptResult(reader: ByteReader, session: Session, sequence: number): void {
  const first = reader.u8();
  const status = statusOf(first & ~branchesFlag);
  if (status === undefined) throw new DecodeError("a session has a result with an unknown status");
  const branches = (first & branchesFlag) === 0 ? noBranches : reader.varint();
  const revision = reader.varint();
  const mark = reader.varint();
  if (mark <= goneMark) {
    session.results!.push({
      status,
      revision,
      payload: mark === goneMark ? undefined : emptyBytes,
      branches,
    });
    return;
  }
  const index = reader.varint();
  const payload = copyBytes(reader.raw(mark - 1));
  session.results!.push({ status, revision, payload, branches });
  session.payloads ??= [];
  session.payloads.push(newPayload(session, sequence, index, payload.length, status === "OK"));
}
