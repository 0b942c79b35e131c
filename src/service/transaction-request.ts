import type { Result } from "../kv/result.ts";
import { type Bytes, ownedBytes } from "../lib/bytes.ts";
import { decodeCommand } from "../wire/command.ts";
import type { TransactionCommand } from "../wire/commands/transaction.ts";
import type { Status } from "../wire/result-status.ts";
import type { Transaction } from "../wire/transaction/transaction.ts";
import type { Login } from "../wire/users/login.ts";
import type { Caller, ClientConnection, RefusalFacts, TransactionRead } from "./caller.ts";

/** About how much memory a decoded comparison or operation takes. */
const partBytes = 200;

/** Wraps a read-only transaction that came as a command, so that it is answered as a read, without a log entry. */
export class TransactionRequest implements TransactionRead {
  readonly type = "transaction";
  readonly isStale: boolean;
  readonly transaction: Transaction;
  readonly bytes: Bytes;
  readonly waitingBytes: number;
  readonly source: ClientConnection;
  readonly login: Login | undefined;
  readonly remainingMs: number;
  readonly mayForward: boolean;
  leaseMs = 0;
  deadlineMs = Number.POSITIVE_INFINITY;
  readonly #caller: Caller;

  /** `command` and `bytes` are views into the receive buffer `chunk`. */
  constructor(caller: Caller, command: TransactionCommand, bytes: Bytes, chunk: Bytes) {
    this.#caller = caller;
    this.isStale = caller.isStale === true;
    this.source = caller.source;
    this.login = caller.login;
    this.remainingMs = caller.remainingMs;
    this.mayForward = caller.mayForward;
    this.bytes = ownedBytes(bytes, chunk);
    this.transaction = (
      this.bytes === bytes ? command : (decodeCommand(this.bytes) as TransactionCommand)
    ).transaction;
    this.waitingBytes = bytes.length + partBytes * partsOf(this.transaction);
  }

  get isGone(): boolean | undefined {
    return this.#caller.isGone;
  }

  done(result: Result): void {
    this.#caller.done(result);
  }

  refused(status: Status, text: string, facts?: RefusalFacts): void {
    this.#caller.refused(status, text, facts);
  }

  /** Reports an unknown outcome as a retryable refusal, because a read may always be repeated. */
  unknown(text: string): void {
    this.refused("ErrWrongLeader", text);
  }
}

function partsOf({ comparisons, ifTrue, ifFalse }: Transaction): number {
  let parts = 1 + comparisons.length;
  for (const operation of [...ifTrue, ...ifFalse])
    parts += operation.type === "transaction" ? partsOf(operation.transaction) : 1;
  return parts;
}
