import type { Clock } from "../../env/clock.ts";
import type { Connection } from "../../rpc/connection.ts";
import { loginMsMax } from "../../service/access/access-limits.ts";
import type { Authorizer } from "../../service/access/authorizer.ts";
import type { ConnectionInfo } from "./connection-info.ts";
import type { Replies, ReplyTo } from "./replies.ts";

export type EachClient = (visit: (connection: Connection<ConnectionInfo>) => void) => void;

/**
 * With authentication enabled, restricts clients without a valid login: refuses their large requests, and disconnects them
 * after a timeout.
 */
export class UnauthenticatedClients {
  readonly #clock: Clock;
  readonly #authorizer: Authorizer;
  readonly #replies: Replies;
  /** For each connection that has no valid login: the time at which the server first noticed this, in monotonic ms. */
  readonly #sinceMs = new WeakMap<Connection<ConnectionInfo>, number>();
  #sweptAtMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, authorizer: Authorizer, replies: Replies) {
    this.#clock = clock;
    this.#authorizer = authorizer;
    this.#replies = replies;
  }

  /**
   * Called when the first part of a large request has arrived. If the client must log in first, refuses the request and
   * returns true. The server then does not have to buffer the rest of the request.
   */
  refuseLarge(replyTo: ReplyTo): boolean {
    const { connection } = replyTo;
    if (connection.context?.purpose !== "client") return false;
    const problem = this.#authorizer.refusalOf(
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
    if (!this.#authorizer.isEnabled || nowMs - this.#sweptAtMs < 1000) return;
    this.#sweptAtMs = nowMs;
    eachClient((connection) => {
      const sinceMs = this.#sinceMs.get(connection) ?? nowMs;
      if (this.#authorizer.rightsOf(connection.context?.login).is("user")) this.#sinceMs.delete(connection);
      else if (nowMs - sinceMs < loginMsMax) this.#sinceMs.set(connection, sinceMs);
      else connection.close(`the client has not logged in within ${loginMsMax} ms`);
    });
  }
}
