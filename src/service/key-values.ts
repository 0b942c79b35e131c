import { ServiceError } from "../api/service-error.ts";
import type { Clock } from "../env/clock.ts";
import { backoffMs } from "../env/tasks/backoff.ts";
import { sleep, withTimeout } from "../env/tasks/waits.ts";
import { beginsWithJump } from "../kv/history/restored-revision.ts";
import type { Result } from "../kv/result.ts";
import type { StateReader } from "../kv/state-reader.ts";
import { type Bytes, fromUtf8 } from "../lib/bytes.ts";
import { ByteReader, DecodeError } from "../lib/codec.ts";
import type { Raft } from "../raft/raft.ts";
import type { Replica } from "../replica/replica.ts";
import {
  backupsCommand,
  bytesOfCommand,
  checkCommand,
  compactCommand,
  decodeCommand,
  renewCommand,
  sessionlessPut,
  sessionlessTransaction,
  usersCommand,
} from "../wire/command.ts";
import type { FeatureLevel } from "../wire/feature-level.ts";
import type { Selection } from "../wire/history/watch-messages.ts";
import type { KeyRecord } from "../wire/key-record.ts";
import { decodeLeasePage, type ListedLease, leasesRead } from "../wire/lease/lease-read.ts";
import type { LogCommand } from "../wire/log-command.ts";
import type { Query } from "../wire/query.ts";
import { decodePage, decodeRangeRead, type PageRow, type RangeRead } from "../wire/range-read.ts";
import type { Transaction } from "../wire/transaction/transaction.ts";
import { decodeTransactionResult, type TransactionResult } from "../wire/transaction/transaction-result.ts";
import type { UserChange } from "../wire/users/user-change.ts";
import {
  type AsyncCaller,
  type Attempt,
  BranchAttempt,
  CommandAttempt,
  IndexAttempt,
  KeyAttempt,
  PageAttempt,
  type PinHolder,
  type PinnedBranch,
} from "./attempts.ts";
import type { ClientConnection, Read } from "./caller.ts";
import { QueryAttempt, QueryReader } from "./query-reader.ts";
import type { RequestProcessor } from "./request-processor.ts";
import type { Watcher, WatchSink } from "./watch/watcher.ts";
import type { Watches } from "./watch/watches.ts";

type Sources = Pick<Replica, "clock" | "forwarding" | "machine" | "raft">;

/** Every answer has the revision of the state that gave it. For a write, that is the revision after the write. */
export interface Answer {
  readonly revision: number;
}

export interface Rows extends Answer {
  readonly rows: readonly PageRow[];
  /** The number of keys on this page, also when only they are counted. */
  readonly count: number;
  /** The revision that the rows show. All pages of a read have the same one. */
  readonly shownRevision: number;
  /** The read for the next page; undefined after the last one. */
  readonly next: RangeRead | undefined;
}

/** The first pause before a request is repeated, in ms. It doubles up to `pauseMsMax`. */
const pauseMsMin = 2;
const pauseMsMax = 50;
/** A stale read waits at most this many ms for a write that was answered here. */
const ownWriteMsMax = 500;

/**
 * The database as a protocol adapter sees it, on any member. Its calls are typed, and wait for a leader.
 *
 * - A read is linearizable unless `isStale` is set. Then it may be old, but while the leader can be reached, not older than
 *   a write that this object has answered.
 * - A write has no session. It is repeated as long as it is certainly not done, and never when its outcome is unknown.
 *   `TaggedWrites` finds the outcome after a change of the leader.
 * - A call rejects with a ServiceError. It may never settle after `left` was called for its source.
 */
export class KeyValues {
  readonly #clock: Clock;
  readonly #service: RequestProcessor;
  readonly #machine: StateReader;
  readonly #raft: Pick<Raft, "term" | "leader">;
  readonly #forwarding: Replica["forwarding"];
  /**
   * The highest revision in any answer so far. It can be ahead of this member's state, because the leader answers forwarded
   * writes.
   */
  #answeredRevision = 0;

  constructor(service: RequestProcessor, { clock, machine, raft, forwarding }: Sources) {
    this.#clock = clock;
    this.#service = service;
    this.#machine = machine;
    this.#raft = raft;
    this.#forwarding = forwarding;
  }

  /** The revision that this member has applied. */
  get appliedRevision(): number {
    return this.#machine.revision;
  }

  get compactRevision(): number {
    return this.#machine.compactRevision;
  }

  /** The oldest revision from which a watch is served. A state may lack the events of `compactRevision`. */
  get oldestWatchRevision(): number {
    const { compactRevision } = this;
    const isServed = this.#machine.hasEventsOf(compactRevision) || beginsWithJump(this.#machine);
    return isServed ? compactRevision : compactRevision + 1;
  }

  /** The newest revision that this member has applied, or has named in an answer. */
  get knownRevision(): number {
    return Math.max(this.#machine.revision, this.#answeredRevision);
  }

  get featureLevel(): FeatureLevel {
    return this.#machine.featureLevel;
  }

  get term(): number {
    return this.#raft.term;
  }

  get knowsLeader(): boolean {
    return this.#raft.leader !== undefined;
  }

  /** Whether this follower has long been unable to connect to its leader. Calls then fail at once, instead of waiting. */
  get cannotForward(): boolean {
    return this.#forwarding.isDisconnected;
  }

  /**
   * Resolves once this member has applied every write that was acknowledged before the call. With "own cluster", a standby
   * does not ask its source, and a fenced cluster answers too.
   */
  catchUp(caller: AsyncCaller, writesOf: "all" | "own cluster" = "all"): Promise<Answer> {
    return this.#repeat(caller, (remainingMs) =>
      this.#read(new IndexAttempt(caller, remainingMs, writesOf !== "all")),
    );
  }

  get(
    caller: AsyncCaller,
    key: Bytes,
    isStale = false,
  ): Promise<Answer & { readonly record: KeyRecord | undefined }> {
    return this.#readAs(caller, isStale, (remainingMs, asStale) =>
      this.#read(new KeyAttempt(caller, remainingMs, asStale, key)),
    );
  }

  /** Selects, sorts and counts the keys of a range, at one revision and in any number. The caller must close the reader. */
  query(caller: AsyncCaller, query: Query, isStale = false): QueryReader {
    return new QueryReader(this.#machine, query, caller.source, (reader) => {
      const begin = (remainingMs: number, asStale = true): QueryAttempt =>
        this.#read(new QueryAttempt(caller, remainingMs, asStale, reader));
      if (reader.isPinned) return this.#repeat(caller, begin);
      return this.#readAs(caller, isStale, begin).then(() => {
        caller.readBeganMs ??= this.#clock.monotonicMs();
      });
    });
  }

  /** Reads one page of a range, of the versions of a key, or of the keys of a lease. */
  async range(caller: AsyncCaller, read: RangeRead): Promise<Rows> {
    const { revision, page } = await this.#page(caller, read);
    const {
      rows,
      count,
      next,
      revision: shownRevision,
    } = decodePage(page, read.reads === "lease-keys" ? "keys" : read.reads);
    return { revision, rows, count, shownRevision, next: next && decodeRangeRead(new ByteReader(next)) };
  }

  /** Returns the lease with this id, if it exists. Without an id, returns all leases. */
  async leases(
    caller: AsyncCaller,
    id?: string,
  ): Promise<Answer & { readonly leases: readonly ListedLease[] }> {
    const leases: ListedLease[] = [];
    for (let read = leasesRead(id); ;) {
      const { revision, page } = await this.#page(caller, read);
      const { next, leases: some } = decodeLeasePage(page);
      leases.push(...some);
      if (next === undefined) return { revision, leases };
      read = decodeRangeRead(new ByteReader(next));
    }
  }

  /** Sets the value of a key, and takes its lease and its time to live. */
  async put(caller: AsyncCaller, key: Bytes, value: Bytes): Promise<Answer> {
    const put = sessionlessPut(key, value);
    const result = await this.#write(caller, bytesOfCommand(put), put);
    if (result.status !== "OK") throw new ServiceError(result.status, result.status);
    return result;
  }

  /**
   * Runs a transaction: puts, deletions, grants and revocations are its operations. A query of a revision that cannot be
   * read fails with ErrCompacted or ErrFutureRevision. `isStale` is only for a transaction that cannot write.
   */
  async transact(
    caller: AsyncCaller,
    transaction: Transaction,
    isStale = false,
  ): Promise<Answer & TransactionResult> {
    const command = sessionlessTransaction(transaction);
    const bytes = bytesOfCommand(command);
    orRefused(checkCommand, bytes);
    const result = await this.#write(caller, bytes, command, isStale);
    if (result.status !== "OK") throw failureOf(result);
    const { isTrue, results } = decodeTransactionResult(new ByteReader(result.payload), transaction);
    return { revision: result.revision, isTrue, results };
  }

  /**
   * Runs a transaction of gets and queries without collecting its rows, and fails as `transact` does. Until the holder ends,
   * `QueryReader.readFrom` gives the rows of the chosen branch.
   */
  async chooseBranch(holder: PinHolder, transaction: Transaction, isStale: boolean): Promise<PinnedBranch> {
    const answer = await this.#readAs(holder, isStale, (remainingMs, asStale) =>
      this.#read(new BranchAttempt(holder, remainingMs, asStale, transaction)),
    );
    if ("status" in answer) throw failureOf(answer);
    return answer;
  }

  /** Restarts the time to live of a lease. `ttlMs` is 0 if the lease has ended. */
  async renew(
    caller: AsyncCaller,
    lease: string,
    mayBeUndecided = false,
  ): Promise<Answer & { readonly ttlMs: number }> {
    const { status, revision, payload } = await this.#write(caller, renewCommand([lease], mayBeUndecided));
    if (status !== "OK") throw new ServiceError(status, status);
    return { revision, ttlMs: new ByteReader(payload).varint() };
  }

  /** Only a server may call it. Resolves with false if the record no longer has `version`. See `BackupsCommand`. */
  async replaceBackupRecord(
    caller: AsyncCaller,
    version: number,
    record: Bytes,
    incarnation?: string,
  ): Promise<boolean> {
    const { status, payload } = await this.#write(caller, backupsCommand(version, record, incarnation));
    if (status !== "OK") throw new ServiceError(status, status);
    return payload.length > 0;
  }

  /** Only a server may call it: proposes an encoded command, whose result says the rest. */
  proposeAsServer(caller: AsyncCaller, command: Bytes): Promise<Result> {
    return this.#write(caller, command);
  }

  /** Discards the history before `upTo`. `isRepeated` says that exactly this was done before. */
  async compact(caller: AsyncCaller, upTo: number): Promise<Answer & { readonly isRepeated: boolean }> {
    const { status, revision, payload } = await this.#write(caller, compactCommand(upTo, 0));
    if (status === "ErrRevision") throw unreadable(upTo, revision);
    if (status !== "OK") throw new ServiceError(status, status);
    const reader = new ByteReader(payload);
    reader.varint();
    return { revision, isRepeated: reader.remaining > 0 };
  }

  /** Changes users or roles. The text of the error ErrUsers says why that is not possible. */
  async changeUsers(caller: AsyncCaller, change: UserChange): Promise<Answer> {
    const { status, revision, payload } = await this.#write(caller, usersCommand(change));
    if (status !== "OK") throw new ServiceError(status, fromUtf8(payload));
    return { revision };
  }

  /** Sends the events from the revision `from` on to `sink`. Returns undefined after a refusal. See `Watches`. */
  watch(sink: WatchSink, selection: Selection, from: number): Watcher | undefined {
    return this.#service.watches.open(sink, selection, from);
  }

  get watches(): Pick<Watches, "resume" | "askProgress" | "sentUpTo" | "close" | "isStranded"> {
    return this.#service.watches;
  }

  /** Resumes the reads and watches of a source that was backlogged. */
  hasRoomAgain(source: ClientConnection): void {
    this.#service.hasRoomAgain(source);
  }

  /** Drops the reads and watches of a source that has closed. */
  left(source: ClientConnection): void {
    this.#service.left(source);
  }

  #readAs<Given extends Answer>(
    caller: AsyncCaller,
    isStale: boolean,
    begin: (remainingMs: number, isStale: boolean) => Attempt<Given>,
  ): Promise<Given> {
    const asAsked = (): Promise<Given> => this.#repeat(caller, (remainingMs) => begin(remainingMs, isStale));
    if (!isStale || this.#machine.revision >= this.#answeredRevision) return asAsked();
    const timeoutMs = Math.min(ownWriteMsMax, caller.timeoutMs / 2);
    const fresh = this.#repeat({ timeoutMs, isGone: false }, (remainingMs) => begin(remainingMs, false));
    return withTimeout(this.#clock, timeoutMs, fresh).then((answer) => answer ?? asAsked(), asAsked);
  }

  #page(caller: AsyncCaller, read: RangeRead): PageAttempt["answer"] {
    return this.#repeat(caller, (remainingMs) =>
      this.#read(new PageAttempt(caller, remainingMs, false, read)),
    );
  }

  #read<One extends Read>(read: One): One {
    this.#service.reads.read(read);
    return read;
  }

  #write(
    caller: AsyncCaller,
    bytes: Bytes,
    command: LogCommand = orRefused(decodeCommand, bytes),
    isStale = false,
  ): Promise<Result> {
    let isFirst = true;
    const propose = (remainingMs: number, asStale = false): CommandAttempt => {
      // A retry needs its own copy of the bytes: the leader writes its time into them, and its log keeps them.
      const own = isFirst ? bytes : bytes.slice();
      isFirst = false;
      const attempt = new CommandAttempt(caller, remainingMs, asStale);
      this.#service.proposeOwn(attempt, command, own);
      return attempt;
    };
    if (isStale) return this.#readAs(caller, isStale, propose);
    return this.#repeat(caller, propose, command.type === "renew");
  }

  async #repeat<Given extends Answer>(
    caller: Pick<AsyncCaller, "timeoutMs" | "isGone">,
    begin: (remainingMs: number) => Attempt<Given>,
    isHarmlessTwice = false,
  ): Promise<Given> {
    const deadlineMs = this.#clock.monotonicMs() + caller.timeoutMs;
    for (let remainingMs = caller.timeoutMs, pauses = 0; ; pauses++) {
      try {
        const answer = await begin(remainingMs).answer;
        this.#answeredRevision = Math.max(this.#answeredRevision, answer.revision);
        return answer;
      } catch (error) {
        if (!(error instanceof ServiceError)) throw error;
        const { status } = error;
        const mayRepeat =
          (status === "ErrWrongLeader" && !this.cannotForward) ||
          status === "ErrBusy" ||
          (isHarmlessTwice && status === "CommitTimeout");
        const pauseMs = backoffMs(pauseMsMin, pauseMsMax, pauses);
        remainingMs = deadlineMs - this.#clock.monotonicMs() - pauseMs;
        if (!mayRepeat || remainingMs <= 0) throw error;
        await sleep(this.#clock, pauseMs);
        if (caller.isGone) throw error;
      }
    }
  }
}

/** Decodes `bytes`, and turns a DecodeError into a refusal. The decoder enforces limits such as the number of operations. */
function orRefused<Found>(decode: (bytes: Bytes) => Found, bytes: Bytes): Found {
  try {
    return decode(bytes);
  } catch (error) {
    throw error instanceof DecodeError
      ? new ServiceError("NoKeyValue", `Cannot run the command: ${error.message}`)
      : error;
  }
}

function failureOf({ status, revision, payload }: Result): ServiceError {
  return status === "ErrRevision"
    ? unreadable(new ByteReader(payload).varint(), revision)
    : new ServiceError(status, status);
}

function unreadable(wanted: number, present: number): ServiceError {
  return wanted > present
    ? new ServiceError("ErrFutureRevision", `Revision ${wanted} does not exist yet`, wanted)
    : new ServiceError("ErrCompacted", `Revision ${wanted} is not kept any more`, wanted);
}
