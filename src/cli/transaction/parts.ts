import { transactionDepthMax, transactionPartsMax } from "../../kv/state-limits.ts";
import type { Comparison } from "../../kv/transaction/comparison.ts";
import type { Operation, Transaction } from "../../kv/transaction/transaction.ts";
import { KvraftError } from "../../lib/error.ts";
import { briefly, UsageError } from "../args.ts";
import { RequestSize } from "../request-size.ts";

/** Collects the conditions and the operations of a transaction while it is parsed. */
export class Parts {
  readonly comparisons: Comparison[] = [];
  readonly ifTrue: Operation[] = [];
  readonly ifFalse: Operation[] = [];
  /** The line on which the transaction begins. */
  readonly line: number;

  constructor(line: number) {
    this.line = line;
  }

  get transaction(): Transaction {
    const { comparisons, ifTrue, ifFalse } = this;
    return { continuesAfterFailure: false, comparisons, ifTrue, ifFalse };
  }
}

/** A parse error whose message already contains the line number. */
class LineError extends KvraftError {}

/** Shared by the text and JSON parsers of transactions: makes errors with file name and line, and checks size limits. */
export class TransactionSource {
  /** Where the transaction comes from: the name of a file, or undefined for stdin. */
  readonly #path: string | undefined;
  #partCount = 0;
  readonly size = new RequestSize("The transaction");

  constructor(path: string | undefined) {
    this.#path = path;
  }

  /** Makes the error for a problem on a line. */
  error(line: number, problem: string): KvraftError {
    const place = this.#path === undefined ? "" : ` in ${JSON.stringify(this.#path)}`;
    return new LineError("USAGE", `Cannot read the transaction${place}: line ${line}: ${briefly(problem)}`);
  }

  /**
   * Calls `read` to parse one statement, and adds the line number to any KvraftError that it throws. `wanted` lists the
   * valid statements, as a hint in the error for an unknown one.
   */
  at<T>(line: number, wanted: string, read: () => T): T {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof KvraftError) || error instanceof LineError) throw error;
      if (!(error instanceof UsageError)) throw this.error(line, error.message);
      const { problem, usage = wanted } = error;
      // Add the correct syntax as a hint. Skip the hint if the message already asks "did you mean ...?", or if `usage` names
      // no specific command, as in "if <command> [arguments]".
      const hint = problem.endsWith("?") || usage.includes("<command>") ? "" : `; wanted: ${usage}`;
      throw this.error(line, problem + hint);
    }
  }

  /** Counts one condition or operation. Throws when the transaction has more of them than the servers accept. */
  countPart(line: number): void {
    if (++this.#partCount > transactionPartsMax)
      throw this.error(
        line,
        `found more than ${transactionPartsMax} conditions and operations, the most of one transaction`,
      );
  }

  /** Throws when transactions are nested deeper than the servers accept. */
  checkDepth(line: number, depth: number): void {
    if (depth > transactionDepthMax)
      throw this.error(line, `transactions are nested more than ${transactionDepthMax} deep`);
  }
}
