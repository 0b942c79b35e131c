import type { Clock } from "../../env/clock.ts";
import type { NodeId } from "../../raft/types.ts";
import type { BootMessage } from "./boot-messages.ts";

export interface LivenessProbeOptions {
  readonly clock: Clock;
  /** How long this node waits for a peer's reply, in ms, before it retries or continues without the reply. */
  readonly silenceMs: number;
  /** Sends a message to the process of `nodeId` that `bootId` identifies. Returns false if that process is not connected. */
  readonly send: (nodeId: NodeId, bootId: string, message: BootMessage) => boolean;
  readonly isConnected: (nodeId: NodeId, bootId: string) => boolean;
}

/**
 * While a peer's new process waits to be accepted, this node asks at this interval, in ms, whether the peer's old process
 * still runs.
 */
export const askEveryMs = 250;

/** Finds out whether one process of a peer still runs, by pinging it. */
export class LivenessProbe {
  readonly bootId: string;
  readonly #nodeId: NodeId;
  readonly #options: LivenessProbeOptions;
  #pingedAtMs = Number.NEGATIVE_INFINITY;
  #isAnswered = true;

  constructor(options: LivenessProbeOptions, nodeId: NodeId, bootId: string) {
    this.#options = options;
    this.#nodeId = nodeId;
    this.bootId = bootId;
  }

  /** Whether the process is disconnected, or has not answered a ping for `silenceMs`. Sends the next ping when it is due. */
  isGone(): boolean {
    const { clock, send, isConnected, silenceMs } = this.#options;
    if (!isConnected(this.#nodeId, this.bootId)) return true;
    const waitedMs = clock.monotonicMs() - this.#pingedAtMs;
    // If the last ping is still unanswered after `silenceMs`, the process counts as gone. Exception: after 4 * `silenceMs`,
    // that ping is too old to show whether the process runs now, so send a new one.
    if (!this.#isAnswered && waitedMs < 4 * silenceMs) return waitedMs >= silenceMs;
    if (waitedMs >= askEveryMs && send(this.#nodeId, this.bootId, { kind: "ask-directory", boots: [] })) {
      this.#isAnswered = false;
      this.#pingedAtMs = clock.monotonicMs();
    }
    return false;
  }

  answered(): void {
    this.#isAnswered = true;
  }

  /**
   * Called when the peer's process has reconnected. Makes the next ping due at once, because the last ping may have been
   * lost with the old connection.
   */
  reconnected(): void {
    this.#isAnswered = true;
    this.#pingedAtMs = Number.NEGATIVE_INFINITY;
  }
}
