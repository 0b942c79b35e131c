import { Queue } from "../lib/queue.ts";
import type { ClientConnection } from "./caller.ts";

/** A read request. `ReadRotation` needs to know only its `source`: the connection on which it arrived. */
interface Sourced {
  readonly source: ClientConnection;
}

/** The queue of one connection's reads that are ready to be answered. */
interface SourceQueue<Read> {
  readonly source: ClientConnection;
  readonly reads: Queue<Read>;
  /**
   * The connection's state in the round-robin:
   * - `empty`: it has no queued reads.
   * - `inLine`: it waits for its turn.
   * - `parked`: it is skipped until its send buffer drains.
   */
  state: "empty" | "inLine" | "parked";
}

/**
 * Answers reads round-robin across connections (sources), so that a client with many reads cannot starve the others. In each
 * round a connection gets a few small reads or one large read. A connection is skipped while its send buffer is full.
 */
export class ReadRotation<Read extends Sourced> {
  /** Answers a read, and returns the length of the value in bytes. */
  readonly #answer: (read: Read) => number;
  /** The round-robin queue of connections with pending reads. */
  readonly #line = new Queue<SourceQueue<Read>>();
  readonly #parked = new Set<ClientConnection>();
  /** The queue of reads for each connection (`ClientConnection`) that has sent a read. */
  readonly #queues = new Map<ClientConnection, SourceQueue<Read>>();
  #count = 0;

  constructor(answer: (read: Read) => number) {
    this.#answer = answer;
  }

  /** The number of queued reads, excluding those of connections that are paused by backpressure. */
  get count(): number {
    return this.#count;
  }

  add(read: Read): void {
    const queue = this.#queueOf(read.source);
    queue.reads.push(read);
    if (queue.state === "parked") return;
    this.#count++;
    if (queue.state === "empty") this.#lineUp(queue);
  }

  /**
   * Answers reads until none is left or `mayGoOn` returns false. `mayGoOn` is called after about 16 small reads, or after
   * one large read.
   */
  answer(mayGoOn: () => boolean): void {
    let untilAsked = shareReads;
    while (this.#line.length > 0) {
      untilAsked -= this.#answerShare(this.#line.shift());
      if (untilAsked > 0) continue;
      if (!mayGoOn()) return;
      untilAsked = shareReads;
    }
  }

  /** Resumes the reads of a connection whose send buffer was full. Call this when the buffer has room again. */
  hasRoomAgain(source: ClientConnection): void {
    if (!this.#parked.delete(source)) return;
    const queue = this.#queueOf(source);
    this.#count += queue.reads.length;
    this.#lineUp(queue);
  }

  /** Called when the connection `source` has closed. Drops its queued reads. */
  left(source: ClientConnection): void {
    const queue = this.#queues.get(source);
    if (queue === undefined) return;
    this.#queues.delete(source);
    if (queue.state === "inLine") this.#count -= queue.reads.length;
    this.#parked.delete(source);
    clear(queue);
  }

  /** Removes and returns all reads that were not answered yet, including those of paused connections. */
  takeAll(): Read[] {
    for (const source of [...this.#parked]) this.hasRoomAgain(source);
    const all: Read[] = [];
    for (const queue of this.#line) {
      for (const read of queue.reads) all.push(read);
      clear(queue);
    }
    this.#line.clear();
    this.#count = 0;
    return all;
  }

  #queueOf(source: ClientConnection): SourceQueue<Read> {
    let queue = this.#queues.get(source);
    if (queue === undefined) {
      queue = { source, reads: new Queue(), state: "empty" };
      this.#queues.set(source, queue);
    }
    return queue;
  }

  #lineUp(queue: SourceQueue<Read>): void {
    queue.state = "inLine";
    this.#line.push(queue);
  }

  /**
   * Answers the next few reads of one connection. Returns the estimated cost, so that the caller knows when to check its
   * time limit. The cost is 1 for the call, plus 1 for each small value read, plus `shareReads` for a large value.
   */
  #answerShare(queue: SourceQueue<Read>): number {
    const { source, reads } = queue;
    if (!source.isOpen) {
      this.left(source);
      return 1;
    }
    let used = 0;
    while (used < shareReads && reads.length > 0) {
      if (source.isBacklogged()) {
        this.#park(source, queue);
        return used + 1;
      }
      this.#count--;
      used += this.#answer(reads.shift()) < largeReadBytes ? 1 : shareReads;
    }
    if (reads.length > 0) this.#lineUp(queue);
    else clear(queue);
    return used + 1;
  }

  #park(source: ClientConnection, queue: SourceQueue<Read>): void {
    queue.state = "parked";
    this.#count -= queue.reads.length;
    this.#parked.add(source);
  }
}

/** A connection's turn in the round-robin ends after this many reads, or after one value of at least `largeReadBytes`. */
const shareReads = 16;
const largeReadBytes = 4096;

function clear(queue: SourceQueue<unknown>): void {
  queue.reads.clear();
  queue.state = "empty";
}
