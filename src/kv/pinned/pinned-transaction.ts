import type { Transaction } from "../../wire/transaction/transaction.ts";
import type { Steps } from "../execution.ts";
import type { Result } from "../result.ts";
import { TransactionSteps } from "../transaction/transaction-steps.ts";
import type { Pin } from "./pin.ts";
import { PinnedRead } from "./pinned-read.ts";

const noLeases = { leases: 0, keys: 0, keyBytes: 0 };

/** Runs a transaction that cannot write. It holds up no command, so the time of its request limits its effort. */
export class PinnedTransaction extends PinnedRead<Result> {
  protected readonly transaction: Transaction;
  readonly #steps: TransactionSteps;

  constructor(pin: Pin, transaction: Transaction) {
    super(pin);
    this.transaction = transaction;
    this.#steps = new TransactionSteps(pin, {
      wallMs: 0,
      revision: pin.revision,
      leaseLimits: noLeases,
      effortMax: Number.POSITIVE_INFINITY,
      overdue: pin.deadline && { hasKey: pin.meets, hasLease: () => false },
    });
  }

  get heldBytes(): number {
    return this.#steps.heldBytes;
  }

  protected get readBytes(): number {
    return this.#steps.workBytes;
  }

  protected *run(): Steps<Result> {
    return this.#steps.resultOf(yield* this.#steps.run(this.transaction), this.pin.revision);
  }
}
