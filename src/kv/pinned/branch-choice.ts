import { assert } from "../../lib/assert.ts";
import { emptyBytes } from "../../lib/bytes.ts";
import { ByteReader } from "../../lib/codec.ts";
import { rangeOfKey } from "../../wire/key-range.ts";
import { type Query, queryOf } from "../../wire/query.ts";
import type { Transaction, TxnOperation } from "../../wire/transaction/transaction.ts";
import {
  decodeTransactionResult,
  type TransactionResult,
} from "../../wire/transaction/transaction-result.ts";
import type { Steps } from "../execution.ts";
import type { Result } from "../result.ts";
import type { Pin } from "./pin.ts";
import { PinnedTransaction } from "./pinned-transaction.ts";

/** What a transaction reads, in the order of its operations, once its comparisons are decided. */
export interface ChosenBranch {
  readonly isTrue: boolean;
  readonly reads: readonly (Query | ChosenBranch)[];
}

const noKeys = { start: emptyBytes, end: emptyBytes };

/**
 * Prepares a read-only transaction without collecting its rows: evaluates its comparisons, checks its revisions, and looks
 * for overdue keys. The caller can then read any number of rows from the pin.
 */
export class BranchChoice extends PinnedTransaction {
  /** Set if the result is OK. */
  branch: ChosenBranch | undefined;
  readonly #whole: Transaction;

  constructor(pin: Pin, transaction: Transaction) {
    super(pin, withoutRows(transaction));
    this.#whole = transaction;
  }

  protected override *run(): Steps<Result> {
    const result = yield* super.run();
    if (result.status === "OK")
      this.branch = yield* this.#follow(
        this.#whole,
        decodeTransactionResult(new ByteReader(result.payload), this.transaction),
      );
    return result;
  }

  *#follow({ ifTrue, ifFalse }: Transaction, { isTrue, results }: TransactionResult): Steps<ChosenBranch> {
    const reads: (Query | ChosenBranch)[] = [];
    for (const [at, operation] of (isTrue ? ifTrue : ifFalse).entries()) {
      yield;
      const read =
        operation.type === "transaction"
          ? yield* this.#follow(operation.transaction, results[at]!.transaction!)
          : asQuery(operation);
      if ("range" in read && read.revision === 0) yield* this.findOverdue(read.range);
      reads.push(read);
    }
    return { isTrue, reads };
  }
}

function withoutRows(transaction: Transaction): Transaction {
  assert(!transaction.continuesAfterFailure, "every query of a chosen branch can be read");
  const emptied = (operation: TxnOperation): TxnOperation =>
    operation.type === "transaction"
      ? { type: "transaction", transaction: withoutRows(operation.transaction) }
      : { type: "query", query: { ...asQuery(operation), range: noKeys } };
  return {
    ...transaction,
    ifTrue: transaction.ifTrue.map(emptied),
    ifFalse: transaction.ifFalse.map(emptied),
  };
}

function asQuery(operation: TxnOperation): Query {
  if (operation.type === "query") return operation.query;
  assert(operation.type === "get", "only gets and queries are read from a pin");
  return queryOf(rangeOfKey(operation.key));
}
