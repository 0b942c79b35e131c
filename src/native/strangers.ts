import type { Clock } from "../env/clock.ts";
import type { Connection } from "../rpc/connection.ts";
import { loginMsMax } from "../service/access/access-limits.ts";
import type { Gate } from "../service/access/gate.ts";
import type { ConnectionInfo } from "./connection-info.ts";
import type { Replies, ReplyTo } from "./replies.ts";

export type EachClient = (visit: (connection: Connection<ConnectionInfo>) => void) => void;

/**
 * With authentication enabled, restricts clients without a valid login: refuses their large requests, and disconnects them
 * after a timeout.
 */
export class Strangers {
  readonly #clock: Clock;
  readonly #gate: Gate;
  readonly #replies: Replies;
  /** For each connection that has no valid login: the time at which the server first noticed this, in monotonic ms. */
  readonly #sinceMs = new WeakMap<Connection<ConnectionInfo>, number>();
  #sweptAtMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, gate: Gate, replies: Replies) {
    this.#clock = clock;
    this.#gate = gate;
    this.#replies = replies;
  }

  /**
   * Called when the first part of a large request has arrived. If the client must log in first, refuses the request and
   * returns true. The server then does not have to buffer the rest of the request.
   */
  refuseLarge(replyTo: ReplyTo): boolean {
    const { connection } = replyTo;
    if (connection.context?.purpose !== "client") return false;
    const problem = this.#gate.refusalOf(
      { source: connection, login: connection.context.login },
      { type: "large-request" },
    );
    if (problem === undefined) return false;
    connection.link.requestArrived();
    this.#replies.refuse(replyTo, problem.status, problem.text);
    return true;
  }

  /** Closes the connections that have been without a valid login for `loginMsMax`. Checks at most once a second. */
  sweep(eachClient: EachClient): void {
    const nowMs = this.#clock.monotonicMs();
    if (!this.#gate.isEnabled || nowMs - this.#sweptAtMs < 1000) return;
    this.#sweptAtMs = nowMs;
    eachClient((connection) => {
      const sinceMs = this.#sinceMs.get(connection) ?? nowMs;
      if (this.#gate.rightsOf(connection.context?.login).is("user")) this.#sinceMs.delete(connection);
      else if (nowMs - sinceMs < loginMsMax) this.#sinceMs.set(connection, sinceMs);
      else connection.close(`the client has not logged in within ${loginMsMax} ms`);
    });
  }
}
