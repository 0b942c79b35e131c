/** Single attempts of the calls of `KeyValues`: requests to `RequestProcessor` whose answer is a promise. */

import { ServiceError } from "../api/service-error.ts";
import type { ChosenBranch } from "../kv/pinned/branch-choice.ts";
import type { Pin } from "../kv/pinned/pin.ts";
import type { Result } from "../kv/result.ts";
import type { Bytes } from "../lib/bytes.ts";
import { ByteReader, ByteWriter } from "../lib/codec.ts";
import { transactionCommand } from "../wire/command.ts";
import type { KeyRecord } from "../wire/key-record.ts";
import type { RangeRead } from "../wire/range-read.ts";
import { isDecided, type Status } from "../wire/result-status.ts";
import type { Transaction } from "../wire/transaction/transaction.ts";
import type { Login } from "../wire/users/login.ts";
import type {
  Caller,
  CallerIdentity,
  ClientConnection,
  IndexRead,
  KeyRead,
  PageRead,
  ReadHead,
  RefusalFacts,
  TransactionRead,
} from "./caller.ts";

/** A caller that is answered by a promise. Each attempt of its call is a `Caller`. */
export interface AsyncCaller extends CallerIdentity {
  /** How long one call may take, in ms. */
  readonly timeoutMs: number;
  /** Whether nobody waits for the answer any more. */
  readonly isGone: boolean;
  /** A query notes here when it has read its first rows, in monotonic ms. */
  readBeganMs?: number | undefined;
}

/** About how many bytes of memory a waiting read takes, besides its keys. */
export const readBytes = 400;

export abstract class Attempt<Answer> implements Caller {
  readonly answer: Promise<Answer>;
  readonly source: ClientConnection;
  readonly login: Login | undefined;
  readonly remainingMs: number;
  readonly isStale: boolean;
  readonly mayForward = true;
  protected resolve!: (answer: Answer) => void;
  readonly #caller: AsyncCaller;
  #reject!: (error: ServiceError) => void;

  constructor(caller: AsyncCaller, remainingMs: number, isStale = false) {
    this.isStale = isStale;
    this.#caller = caller;
    this.source = caller.source;
    this.login = caller.login;
    this.remainingMs = remainingMs;
    this.answer = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.#reject = reject;
    });
  }

  get isGone(): boolean {
    return this.#caller.isGone;
  }

  done(_: Result): void {}

  refused(status: Status, text: string, facts?: RefusalFacts): void {
    this.#reject(new ServiceError(status, text, undefined, facts?.reason));
  }

  unknown(text: string): void {
    this.refused("CommitTimeout", text);
  }
}

export class CommandAttempt extends Attempt<Result> {
  override done(result: Result): void {
    if (isDecided(result.status)) this.resolve(result);
    else this.refused(result.status, "The command was not done");
  }
}

export abstract class ReadAttempt<Answer> extends Attempt<Answer> {
  leaseMs = 0;
}

export class IndexAttempt extends ReadAttempt<{ readonly revision: number }> implements IndexRead {
  readonly type = "index";
  readonly isLocal = true;
  readonly waitingBytes = readBytes;
  readonly skipsSource: boolean;

  constructor(caller: AsyncCaller, remainingMs: number, skipsSource: boolean) {
    super(caller, remainingMs);
    this.skipsSource = skipsSource;
  }

  index(_: number, revision: number): void {
    this.resolve({ revision });
  }
}

export class KeyAttempt
  extends ReadAttempt<{ readonly revision: number; readonly record: KeyRecord | undefined }>
  implements KeyRead
{
  readonly type = "key";
  readonly wantsRecord = true;
  readonly key: Bytes;
  readonly waitingBytes: number;

  constructor(caller: AsyncCaller, remainingMs: number, isStale: boolean, key: Bytes) {
    super(caller, remainingMs, isStale);
    this.key = key;
    this.waitingBytes = readBytes + key.length;
  }

  value(_: Bytes | undefined, head: ReadHead): void {
    this.record(undefined, head);
  }

  record(record: KeyRecord | undefined, { revision }: ReadHead): void {
    this.resolve({ revision, record });
  }
}

export interface PinnedBranch {
  readonly revision: number;
  readonly branch: ChosenBranch;
  readonly pin: Pin;
}

export interface PinHolder extends AsyncCaller {
  /** Runs `release` when the call ends, or at once if it has ended. */
  atEnd(release: () => void): unknown;
}

/**
 * One attempt to choose the branch of a read-only transaction. It yields the branch and a pinned state, or a failed
 * `Result`.
 */
export class BranchAttempt extends ReadAttempt<PinnedBranch | Result> implements TransactionRead {
  readonly type = "transaction";
  readonly isLocal = true;
  readonly waitingBytes = readBytes;
  readonly transaction: Transaction;
  deadlineMs = Number.POSITIVE_INFINITY;
  readonly #holder: PinHolder;

  constructor(holder: PinHolder, remainingMs: number, isStale: boolean, transaction: Transaction) {
    super(holder, remainingMs, isStale);
    this.#holder = holder;
    this.transaction = transaction;
  }

  /**
   * The encoded transaction. The leader cannot answer it for this member, but running it there deletes the expired keys it
   * meets.
   */
  get bytes(): Bytes {
    return transactionCommand(this.transaction);
  }

  chosen(branch: ChosenBranch | Result, pin: Pin): void {
    if ("status" in branch) return this.resolve(branch);
    pin.share();
    this.#holder.atEnd(() => pin.release());
    this.resolve({ revision: pin.revision, branch, pin });
  }

  override done(): void {
    this.unknown("This node is behind");
  }

  override unknown(text: string): void {
    this.refused("ErrWrongLeader", text);
  }
}

export class PageAttempt
  extends ReadAttempt<{ readonly revision: number; readonly page: ByteReader }>
  implements PageRead
{
  readonly type = "page";
  readonly waitingBytes = readBytes;
  readonly range: RangeRead;
  deadlineMs = Number.POSITIVE_INFINITY;

  constructor(caller: AsyncCaller, remainingMs: number, isStale: boolean, range: RangeRead) {
    super(caller, remainingMs, isStale);
    this.range = range;
  }

  page({ revision }: ReadHead, write: (answer: ByteWriter) => void): void {
    const page = new ByteWriter();
    write(page);
    this.resolve({ revision, page: new ByteReader(page.view()) });
  }
}
