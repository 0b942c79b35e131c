import { type Execution, isLargeWrite, type OnChange, type Steps } from "../execution.ts";
import type { Overdue } from "../expiry/overdue.ts";
import type { Result } from "../result.ts";

/**
 * Applies a put or a delete whose key is overdue. That may take several iterations, because the key's lease ends with it.
 */
export class AfterOverdue implements Execution {
  readonly readBytes = 0;
  readonly finishSteps: number;
  readonly isLarge: boolean;
  readonly #overdue: Overdue;
  readonly #execute: () => Result;

  constructor(overdue: Overdue, execute: () => Result) {
    this.#overdue = overdue;
    this.#execute = execute;
    this.finishSteps = overdue.count;
    this.isLarge = isLargeWrite(overdue.count, overdue.bytes);
  }

  step(): boolean {
    return true;
  }

  *finish(changed: OnChange): Steps<Result> {
    yield* this.#overdue.end(changed);
    return this.#execute();
  }

  abandon(): void {}
}
