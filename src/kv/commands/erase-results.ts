import { type Execution, isLargeWrite, type Steps } from "../execution.ts";
import type { IdempotencyTable, Principals } from "../idempotency-table.ts";
import type { Result } from "../result.ts";

/**
 * The rest of a purge or a revocation whose result is known: it erases the results that idempotency keys have stored. That
 * may rewrite the whole table, and then takes several iterations of the event loop.
 */
export class EraseResults implements Execution {
  readonly readBytes = 0;
  readonly finishSteps = 0;
  readonly isLarge: boolean;
  readonly #erasure: Steps<void>;
  readonly #result: Result;

  constructor(table: IdempotencyTable, principals: Principals, result: Result) {
    this.isLarge = isLargeWrite(0, table.bytesWithPayloadsOf(principals));
    this.#erasure = table.dropPayloadsOf(principals);
    this.#result = result;
  }

  step(): boolean {
    return true;
  }

  *finish(): Steps<Result> {
    yield* this.#erasure;
    return this.#result;
  }

  abandon(): void {}
}
