/**
 * Keeps the order that Level promises: a read does not see a write that the program has called after it.
 *
 * The client alone does not promise this. It sends reads and writes independently, and repeats a read after a failure. So
 * here a write waits until all earlier reads of the present state have ended. Writes keep their order and do not wait for
 * each other. Reads never wait.
 */
export class CallOrder {
  #readsEnded: Promise<void> = Promise.resolve();
  #callsEnded: Promise<void> = Promise.resolve();

  /** Resolves when all calls that have begun until now have ended. Never rejects. */
  get ended(): Promise<void> {
    return this.#callsEnded;
  }

  /** Notes a running read of the present state, and returns it. */
  read<T>(read: Promise<T>): Promise<T> {
    this.#readsEnded = endOfBoth(this.#readsEnded, read);
    return this.other(read);
  }

  /** Calls `send` when all earlier reads have ended, and returns its result. */
  write<T>(send: () => Promise<T>): Promise<T> {
    return this.other(this.#readsEnded.then(send));
  }

  /** Notes a running call that no write has to wait for, and returns it. */
  other<T>(call: Promise<T>): Promise<T> {
    this.#callsEnded = endOfBoth(this.#callsEnded, call);
    return call;
  }
}

function endOfBoth(earlier: Promise<void>, call: Promise<unknown>): Promise<void> {
  const wait = () => earlier;
  return call.then(wait, wait);
}
