/**
 * Thrown by a read that must not wait for the disk, and would have to. The bytes are being fetched, and the same read gets
 * further when they have come. This is no Error, because nothing has failed and a stack would cost more than the read.
 */
export class ColdRead {
  /** Set this to have the bytes fetched before those of other reads. */
  isUrgent = false;
  /** How much is being fetched. */
  readonly bytes: number;
  readonly #waiting: (() => void)[] = [];

  constructor(bytes = 0) {
    this.bytes = bytes;
  }

  /** Calls `resume` when the bytes have come, or their read has failed. Call this in the iteration of the throw. */
  whenFetched(resume: () => void): void {
    this.#waiting.push(resume);
  }

  fetched(): void {
    for (const resume of this.#waiting.splice(0)) resume();
  }
}

/**
 * Work that has met this many cold reads in a row waits for the disk. Fetched bytes are not kept for ever, so it might never
 * find all that it needs at once.
 */
export const coldReadsMax = 128;

/** Runs `read` for background work. Yields after each cold read; the caller goes on a little later. */
export function* patiently<Found>(
  store: { withoutBlocking<Any>(read: () => Any, given: undefined): Any | ColdRead },
  read: () => Found,
): Generator<undefined, Found> {
  for (let count = 0; count < coldReadsMax; count++) {
    const found = store.withoutBlocking(read, undefined);
    if (!(found instanceof ColdRead)) return found;
    yield;
  }
  return read();
}
