/**
 * Enforces Level's guarantee that a read does not see a write issued after it, even if the read was not awaited.
 *
 * In `KVClient`, a write can overtake an earlier read, for example when the read is retried. This class therefore delays
 * each write until all earlier reads have settled, except reads from snapshots. Writes are sent in order, without waiting
 * for each other. Reads are never delayed.
 */
export class CallOrder {
  #readsEnded: Promise<void> = Promise.resolve();
  #callsEnded: Promise<void> = Promise.resolve();

  /** Resolves when all reads and writes registered so far have settled. Never rejects. */
  get ended(): Promise<void> {
    return this.#callsEnded;
  }

  /**
   * Registers a pending read, so that later writes wait for it. Returns the promise `read`. For a read from a snapshot, call
   * `other()` instead: writes need not wait for such a read.
   */
  read<T>(read: Promise<T>): Promise<T> {
    this.#readsEnded = endOfBoth(this.#readsEnded, read);
    return this.other(read);
  }

  /** Starts a write by calling `send` once all earlier reads have settled. Returns the result of `send`. */
  write<T>(send: () => Promise<T>): Promise<T> {
    return this.other(this.#readsEnded.then(send));
  }

  /**
   * Registers a pending call that later writes need not wait for, such as a read from a snapshot. Only the promise `ended`
   * waits for it. Returns `call`.
   */
  other<T>(call: Promise<T>): Promise<T> {
    this.#callsEnded = endOfBoth(this.#callsEnded, call);
    return call;
  }
}

function endOfBoth(earlier: Promise<void>, call: Promise<unknown>): Promise<void> {
  const wait = () => earlier;
  return call.then(wait, wait);
}
