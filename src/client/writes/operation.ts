import type { Bytes } from "../../lib/bytes.ts";
import { recognizeCopies } from "../../lib/copies.ts";
import type { TxnOperation as WireOperation } from "../../wire/transaction/transaction.ts";
import type { OperationResult } from "../../wire/transaction/transaction-result.ts";

/** Data from a transaction's reply that is needed to build the result of each operation. */
export interface ResultContext {
  /** The buffer that holds the reply. The keys and values of the result are views into this buffer. */
  readonly source: Bytes;
  /** The revision of the database after the transaction. */
  readonly revision: number;
  /** The cluster's wall-clock time in ms since 1970, if the reply includes it. Used to compute `remainingMs`. */
  readonly wallMs: number | undefined;
}

/** One read or write in a transaction. Create it with `operations`, for example `operations.get("a")`. */
export class Operation<Result> {
  /** @internal The operation in the form that is sent to the servers. */
  readonly asked: WireOperation;
  /** @internal */
  readonly resultOf: (result: OperationResult, context: ResultContext) => Result;
  /** Exists only for the type checker, which infers a transaction's results from it. */
  declare protected readonly result: Result;
  /** @internal For an inner transaction, the prefix of the namespace that has made it. */
  readonly prefix: Bytes | undefined;

  static {
    recognizeCopies(Operation, "Operation");
  }

  /** @internal */
  constructor(
    asked: WireOperation,
    resultOf: (result: OperationResult, context: ResultContext) => Result,
    prefix?: Bytes,
  ) {
    this.prefix = prefix;
    this.asked = asked;
    this.resultOf = resultOf;
  }
}
