import type { Clock } from "../../env/clock.ts";
import type { NodeId } from "../../raft/types.ts";
import type { DialFailureKind } from "../../rpc/dial.ts";
import { type HelloReply, noId } from "../../rpc/hello.ts";

/** The result of an attempt to connect. If a node replied, even with a refusal, `kind` is "answer" and `reply` is set. */
export interface DialResult {
  readonly kind: DialFailureKind;
  readonly reply?: HelloReply;
}

/**
 * Detects that a peer's process has exited, so that an election can begin without waiting for a timeout. After a lost
 * connection, this node dials the peer again, and this class looks at the result. It reports an exit only when it is sure,
 * because a false alarm would start a needless election. The possible results of the dial:
 *
 *     nothing listens at the address         report an exit
 *     a different node answers               report an exit
 *     the peer answers                       report nothing: the connection was only reset, or the peer has
 *                                            restarted and may already be the leader
 *     no answer                              report nothing: the cause may be a network partition
 *     closed during the handshake            wait for the result of the next dial
 *
 * An exit is reported at most once for each lost connection, and only within `detectMsMax` after the loss. A later report
 * would be useless, and the peer may have restarted and become leader again by then.
 */
export class ExitDetector {
  readonly #clock: Clock;
  readonly #nodeId: NodeId;
  /**
   * The deadline for finding out whether the peer's process has exited (monotonic clock, in ms). Set when a connection is
   * lost. Undefined while no such check is running.
   */
  #untilMs: number | undefined = undefined;

  constructor(clock: Clock, nodeId: NodeId) {
    this.#clock = clock;
    this.#nodeId = nodeId;
  }

  /** Call this when a connection to the peer is lost. Then redial the peer, and pass each dial's result to `hasExited`. */
  lost(): void {
    this.#untilMs = this.#clock.monotonicMs() + detectMsMax;
  }

  /**
   * Called when the peer connects to this node. The peer is alive, so stop checking whether it has exited. An earlier
   * attempt to reach the peer may still fail, but that must not count as an exit.
   */
  peerConnected(): void {
    this.#untilMs = undefined;
  }

  /**
   * Takes the result of an attempt to reconnect. Returns true if it proves that the peer's process has exited: the port is
   * closed, or another node answers. Returns true at most once for each lost connection.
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
 * After a connection to a peer is lost, this node spends at most this many ms checking whether the peer's process has
 * exited. If it has, this node can start an election early. Checking for longer is useless, because the normal election
 * timeout has passed by then.
 */
const detectMsMax = 1000;
