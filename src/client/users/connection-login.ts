import type { Clock } from "../../env/clock.ts";
import { statusNumber } from "../../kv/result-status.ts";
import { decodeGrant, encodeCredential } from "../../kv/users/user-messages.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { ByteWriter } from "../../lib/codec.ts";
import type { CallGate } from "../../rpc/call-gate.ts";
import type { ClientEnd } from "../../rpc/client-end.ts";
import type { HelloReply } from "../../rpc/hello.ts";
import { method } from "../../rpc/method.ts";
import type { CallResult, PendingCall } from "../../rpc/pending-calls.ts";
import { encodeRequestHead } from "../../rpc/request.ts";
import { replyOf } from "../call-reply.ts";
import { passwordAttemptMs } from "../client-limits.ts";
import type { Credentials } from "./credentials.ts";

const unauthenticated = statusNumber("ErrUnauthenticated");

/**
 * Logs in on each new connection of a `ClientEnd`. Calls wait until the login succeeds, and fail if it fails. If the server
 * refuses a call because the login has expired, this class logs in again and resends the call.
 */
export class ConnectionLogin implements CallGate {
  readonly #end: ClientEnd;
  readonly #credentials: Credentials;
  readonly #clock: Clock;
  /** The handshake reply of the logged-in connection. If `#end.helloReply` differs, the client must log in again. */
  #loggedIn: HelloReply | undefined;
  #isLoggingIn = false;
  /** If authentication was disabled at the last login, this is the time of that login. Otherwise it is Infinity. */
  #anonymousAtMs = Number.POSITIVE_INFINITY;
  /**
   * Remembers the calls that were resent after `ErrUnauthenticated`, to avoid endless retries. A later call may reuse the
   * same `PendingCall` object, so the map also stores the start time (`startedAt`) of the resent call.
   */
  readonly #repeated = new WeakMap<PendingCall, number>();

  constructor(end: ClientEnd, credentials: Credentials, clock: Clock) {
    this.#end = end;
    this.#credentials = credentials;
    this.#clock = clock;
  }

  holds(call: PendingCall): boolean {
    if (call.method === method.login) return false;
    if (this.#isLoggingIn) return true;
    // An administrator may have enabled authentication since the last anonymous login. Most requests then fail with
    // `ErrUnauthenticated`, and the client logs in again. A `users` request does not fail in this way, so log in first.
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
    // The node refused the call with `ErrUnauthenticated`. If the last login was as a user, resend the call only once. If it
    // was anonymous, the node may not have known yet that authentication is enabled. Then resend until the attempt times
    // out, and the client tries another node.
    const hadUser = this.#anonymousAtMs === Number.POSITIVE_INFINITY;
    if (hadUser && this.#repeated.get(call) === call.startedAt) return false;
    this.#repeated.set(call, call.startedAt);
    return true;
  }

  /** Logs in. Returns undefined on success, or else the failure to pass to all calls that are waiting for the login. */
  async #logIn(): Promise<CallResult | undefined> {
    const nowMs = this.#clock.monotonicMs();
    const refusal = this.#credentials.recentRefusal(nowMs);
    if (refusal !== undefined) return refusal;
    const credential = this.#credentials.next(nowMs);
    let connection: HelloReply | undefined;
    const write = (body: ByteWriter) => {
      connection = this.#end.helloReply;
      encodeRequestHead(body, passwordAttemptMs);
      encodeCredential(body, credential);
    };
    const result = await this.#end.call(method.login, write, passwordAttemptMs);
    if (!result.ok) return { ...result, wasSent: false };
    const reply = replyOf(result, { read: decodeGrant });
    const code = reply.kind === "answer" ? reply.status : reply.code;
    const grant = reply.kind === "answer" && reply.status === "OK" ? reply.payload : undefined;
    if (grant !== undefined) this.#credentials.granted(grant, nowMs);
    // `NoKeyValue` counts as success: it comes from a server older than 0.5.0, which has no authentication.
    if (code === "OK" || code === "NoKeyValue") {
      this.#loggedIn = connection;
      this.#anonymousAtMs = grant?.name === "" ? nowMs : Number.POSITIVE_INFINITY;
      return undefined;
    }
    // The reply to the login is not valid. Return a failure instead of this reply: the result goes to all calls that wait
    // for the login, and they would read the reply as their own.
    if (reply.kind === "answer" || code === "Unreachable")
      return { ok: false, reason: "refused", wasSent: false, text: "The reply to the login cannot be read" };
    const hasAnother =
      code === "ErrUnauthenticated" &&
      this.#credentials.refused(credential, result, this.#clock.monotonicMs());
    return hasAnother ? this.#logIn() : result;
  }
}
