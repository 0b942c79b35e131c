import type { Clock } from "../../env/clock.ts";
import type { NodeId } from "../../raft/types.ts";
import type { DialFailureKind } from "../../rpc/dial.ts";
import { type HelloReply, noId } from "../../rpc/hello.ts";

/** The result of a dial. If a node accepted or refused the handshake, `kind` is "answer" and `reply` is set. */
export interface DialResult {
  readonly kind: DialFailureKind;
  readonly reply?: HelloReply;
}

/**
 * Detects that a peer's process has exited, so that an election can begin without waiting for a timeout. The evidence is
 * the result of redialling the peer after a lost connection. A false alarm would start a needless election, so only
 * certain exits are reported. The possible results, and what each means:
 *
 *     nothing listens at the address         the process has ended
 *     another node answers                   the process has ended
 *     the same node answers                  nothing is reported: the connection was reset, or the node has started
 *                                            again and may lead already
 *     no answer                              nothing is reported: a network that is cut looks the same
 *     closed before the hello was answered   the next dial decides
 *
 * There is at most one report for each lost connection, within `detectMsMax`. Later the report would be of no use, and
 * the node may have come back and lead again.
 */
export class ExitDetector {
  readonly #clock: Clock;
  readonly #nodeId: NodeId;
  /**
   * The deadline (monotonic clock, in ms) for detecting the peer's exit after a lost connection. Undefined while no
   * detection is in progress.
   */
  #untilMs: number | undefined = undefined;

  constructor(clock: Clock, nodeId: NodeId) {
    this.#clock = clock;
    this.#nodeId = nodeId;
  }

  /** Starts the detection when a connection to the peer is lost. Then redial, and pass each result to `hasExited`. */
  lost(): void {
    this.#untilMs = this.#clock.monotonicMs() + detectMsMax;
  }

  /**
   * Called when the peer has dialled this node, which proves that its process runs. Cancels the detection, so that the
   * late failure of an earlier dial is not mistaken for an exit.
   */
  cameBack(): void {
    this.#untilMs = undefined;
  }

  /**
   * Returns true when the result of this dial proves that the process of the peer has ended. Returns true at most once
   * for each lost connection.
   */
  hasExited({ kind, reply }: DialResult): boolean {
    const untilMs = this.#untilMs;
    if (untilMs === undefined) return false;
    const isLate = this.#clock.monotonicMs() > untilMs;
    if (kind === "hang-up" && !isLate) return false;
    this.#untilMs = undefined;
    if (isLate) return false;
    return kind === "no-listener" || (reply !== undefined && this.#isAnother(reply));
  }

  #isAnother({ nodeId }: HelloReply): boolean {
    return nodeId !== noId && nodeId !== this.#nodeId;
  }
}

/**
 * After a connection is lost, this node tries for this many ms to find out whether the peer's process has exited. More time
 * would not help: a reachable machine has responded by then, and the election timeout has passed.
 */
const detectMsMax = 1000;
