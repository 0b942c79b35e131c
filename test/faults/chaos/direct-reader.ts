import type { DirectReads } from "../../e2e/direct-reads.ts";
import { endAfter } from "./chaos-client.ts";
import type { KeySpace } from "./key-space.ts";
import type { Recorder } from "./recorder.ts";
import { sleep } from "./sleep.ts";

/** The time between two reads, and the time limit of a read. The limit is longer than most pauses of a node. */
const askEveryMs = 30;
const timeoutMs = 2_500;

/**
 * Reads from one node, also when it is not the leader. It sends the next read before the last one is answered. A client
 * of the library leaves a leader that hangs, so it never reads from an old leader after a new one has accepted a write.
 * The reads of this class wait in the socket of a paused leader, and the history gets its answers.
 */
export class DirectReader {
  readonly #name: string;
  readonly #reads: DirectReads;
  readonly #keySpace: KeySpace;
  readonly #recorder: Recorder;
  readonly #isGone: () => boolean;

  /** `isGone` returns true when the node has been removed. */
  constructor(
    node: number,
    reads: DirectReads,
    keySpace: KeySpace,
    recorder: Recorder,
    isGone: () => boolean,
  ) {
    this.#isGone = isGone;
    this.#name = `direct.${node + 1}`;
    this.#reads = reads;
    this.#keySpace = keySpace;
    this.#recorder = recorder;
  }

  /** Reads until the signal, and waits for the last answers or their time limit. */
  async run(signal: AbortSignal): Promise<void> {
    const underWay = new Set<Promise<void>>();
    while (!signal.aborted && !this.#isGone()) {
      for (const key of this.#keySpace.hotKeys) {
        const read = this.#read(key);
        underWay.add(read);
        void read.finally(() => underWay.delete(read));
      }
      await sleep(askEveryMs, signal);
    }
    await Promise.all(underWay);
    await this.#reads.close();
  }

  /** Reads a key, and records a value. Other answers are ignored. Most of them say only that the node is not the leader. */
  async #read(key: string): Promise<void> {
    const start = performance.now();
    const value = await this.#reads.get(key, timeoutMs);
    if (value === undefined) return;
    const end = endAfter(start);
    this.#recorder.add({ client: this.#name, operation: "get", key, value, start, end, outcome: "ok" });
  }
}
