import { adminCalls } from "../../api/admin-calls.ts";
import { replyOf } from "../../api/call-reply.ts";
import { grantCodec } from "../../api/calls/users.ts";
import type { Clock } from "../../env/clock.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { ByteWriter } from "../../lib/codec.ts";
import type { CallGate } from "../../rpc/call-gate.ts";
import type { ClientEnd } from "../../rpc/client-end.ts";
import type { HelloReply } from "../../rpc/hello.ts";
import { method } from "../../rpc/method.ts";
import type { CallResult, PendingCall } from "../../rpc/pending-calls.ts";
import { encodeRequestHead } from "../../rpc/request.ts";
import { statusNumber } from "../../wire/result-status.ts";
import { passwordAttemptMs } from "../client-limits.ts";
import type { Credentials } from "./credentials.ts";

const unauthenticated = statusNumber("ErrUnauthenticated");
/** A login makes at most three attempts: with the cached token, the known secret, and a new secret from the application. */
const attemptsMax = 3;

/**
 * Logs in on each new connection of a `ClientEnd`. Calls wait until the login succeeds, and fail if it fails. If the server
 * refuses a call because the login has expired, this class logs in again and resends the call.
 */
export class ConnectionLogin implements CallGate {
  readonly #end: ClientEnd;
  readonly #credentials: Credentials;
  readonly #clock: Clock;
  readonly #attemptMs: number;
  /**
   * Identifies the connection on which the client has logged in. Each connection has its own `HelloReply` object.
   * So a different object means that the client has reconnected, and must log in again.
   */
  #loggedIn: HelloReply | undefined;
  #isLoggingIn = false;
  /**
   * If the last login was anonymous, the time of that login (monotonic clock, in ms). Otherwise Infinity. A login is
   * anonymous when the server has authentication turned off.
   */
  #anonymousAtMs = Number.POSITIVE_INFINITY;
  /**
   * Prevents endless resends after `ErrUnauthenticated` and a new login. Maps each resent call to its `startedAt` time. That
   * time identifies the attempt that was resent, because all attempts of a call share one `PendingCall` object.
   */
  readonly #repeated = new WeakMap<PendingCall, number>();

  constructor(end: ClientEnd, credentials: Credentials, clock: Clock, attemptMs = passwordAttemptMs) {
    this.#end = end;
    this.#credentials = credentials;
    this.#clock = clock;
    this.#attemptMs = attemptMs;
  }

  holds(call: PendingCall): boolean {
    if (call.method === method.login) return false;
    if (this.#isLoggingIn) return true;
    // If the last login was anonymous, authentication may have been enabled since then. Most requests notice that: they fail
    // with `ErrUnauthenticated`, which causes a new login. But a request that lists users also succeeds anonymously, so log
    // in again before such a request.
    const isOutdated = call.method === method.users && call.startedAt > this.#anonymousAtMs;
    if (this.#loggedIn === this.#end.helloReply && !isOutdated) return false;
    this.#isLoggingIn = true;
    void this.#logIn().then((failure) => {
      this.#isLoggingIn = false;
      this.#end.release(failure);
    });
    return true;
  }

  repeats(call: PendingCall, body: Bytes): boolean {
    if (body[0] !== unauthenticated || call.method === method.login) return false;
    this.#loggedIn = undefined;
    this.#credentials.dropToken();
    const reply = replyOf({ ok: true, body }, { read: () => undefined });
    if (reply.kind !== "failure" || reply.mayBeProposed) return false;
    // The server demands a login, so log in again and resend the call. The number of resends depends on the last login:
    // - If the client logged in as a user, resend only once.
    // - If the login was anonymous, the server may not have known yet that authentication is enabled. So keep resending
    //   until this attempt times out. The client then tries another server.
    const hadUser = this.#anonymousAtMs === Number.POSITIVE_INFINITY;
    if (hadUser && this.#repeated.get(call) === call.startedAt) return false;
    this.#repeated.set(call, call.startedAt);
    return true;
  }

  /** Logs in. Returns undefined on success, or else the failure to pass to all calls that are waiting for the login. */
  async #logIn(attempt = 1): Promise<CallResult | undefined> {
    const nowMs = this.#clock.monotonicMs();
    const refusal = this.#credentials.recentRefusal(nowMs);
    if (refusal !== undefined) return refusal;
    if (this.#credentials.next(nowMs) === undefined) await this.#credentials.ask();
    const credential = this.#credentials.next(nowMs);
    if (credential === undefined) return this.#credentials.missing;
    let connection: HelloReply | undefined;
    const write = (body: ByteWriter) => {
      connection = this.#end.helloReply;
      encodeRequestHead(body, this.#attemptMs);
      adminCalls.login.request.write(body, credential);
    };
    const result = await this.#end.call(method.login, write, this.#attemptMs);
    if (!result.ok) return { ...result, wasSent: false };
    const reply = replyOf(result, grantCodec);
    const code = reply.kind === "answer" ? reply.status : reply.code;
    const grant = reply.kind === "answer" && reply.status === "OK" ? reply.payload : undefined;
    if (grant !== undefined) this.#credentials.granted(grant, nowMs);
    if (code === "OK") {
      this.#loggedIn = connection;
      this.#anonymousAtMs = grant?.name === "" ? nowMs : Number.POSITIVE_INFINITY;
      return undefined;
    }
    // The reply is malformed, or has a status that makes no sense for a login. Return a failure, not `result`: every call
    // that waits for this login gets the returned value, and would mistake `result` for the reply to its own request.
    if (reply.kind === "answer" || code === "Unreachable")
      return { ok: false, reason: "refused", wasSent: false, text: "The reply to the login cannot be read" };
    if (code !== "ErrUnauthenticated" || !(await this.#credentials.refused(credential, result)))
      return result;
    if (attempt < attemptsMax) return this.#logIn(attempt + 1);
    this.#credentials.giveUp(result);
    return result;
  }
}
