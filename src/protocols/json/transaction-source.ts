import { RequestSize } from "../../client/request-size.ts";
import { KvraftError } from "../../lib/error.ts";
import { briefly } from "../../lib/text.ts";
import { transactionDepthMax, transactionPartsMax } from "../../wire/state-limits.ts";

export const tooDeep = `transactions are nested more than ${transactionDepthMax} deep`;

/** An error whose message has the number of its line. */
export class LineError extends KvraftError {}

/** Where a transaction is read from, as JSON or as text. It makes the errors, and counts against the servers' limits. */
export class TransactionSource {
  /** The name of a file, if there is one. */
  readonly #path: string | undefined;
  #partCount = 0;
  readonly size = new RequestSize("The transaction");

  constructor(path: string | undefined) {
    this.#path = path;
  }

  error(line: number, problem: string): KvraftError {
    const place = this.#path === undefined ? "" : ` in ${JSON.stringify(this.#path)}`;
    return new LineError("USAGE", `Cannot read the transaction${place}: line ${line}: ${briefly(problem)}`);
  }

  /** Counts one condition or operation. Throws when the transaction has more of them than the servers accept. */
  countPart(line: number): void {
    if (++this.#partCount > transactionPartsMax)
      throw this.error(
        line,
        `found more than ${transactionPartsMax} conditions and operations, the most of one transaction`,
      );
  }
}
