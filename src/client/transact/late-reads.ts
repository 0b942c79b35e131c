/** Bounds the memory that the reads of failed attempts hold during an outage. */
const waitingReadsMax = 1000;

/**
 * The reads of failed attempts that the servers have not answered in time. The code that waits for them may hold what the
 * next transaction needs, such as a place in a limiter. So they are sent again with it, and an idle client sends nothing.
 */
export class LateReads {
  readonly #waiting: ((deadlineMs: number) => void)[] = [];

  get isFull(): boolean {
    return this.#waiting.length === waitingReadsMax;
  }

  /** Resolves with the deadline of the client's next transaction. */
  nextDeadline(): Promise<number> {
    return new Promise((resume) => this.#waiting.push(resume));
  }

  resume(deadlineMs: number): void {
    while (this.#waiting.length > 0) this.#waiting.pop()!(deadlineMs);
  }
}
