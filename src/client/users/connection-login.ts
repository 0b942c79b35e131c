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
 * Keeps the connections of one `ClientEnd` logged in. Calls wait for the login of a new connection, and fail with its
 * failure. When the server says that the login has ended, the connection logs in again and repeats the refused call.
 */
export class ConnectionLogin implements CallGate {
  readonly #end: ClientEnd;
  readonly #credentials: Credentials;
  readonly #clock: Clock;
  /** Identifies the connection that is logged in: each connection has its own answer to the hello. */
  #loggedIn: HelloReply | undefined;
  #isLoggingIn = false;
  /** When the login began, if it has found no user because users were off. Otherwise infinite. */
  #anonymousAtMs = Number.POSITIVE_INFINITY;
  /** The start times of the attempts that were repeated. An attempt of a known user is repeated only once. */
  readonly #repeated = new WeakMap<PendingCall, number>();

  constructor(end: ClientEnd, credentials: Credentials, clock: Clock) {
    this.#end = end;
    this.#credentials = credentials;
    this.#clock = clock;
  }

  holds(call: PendingCall): boolean {
    if (call.method === method.login) return false;
    if (this.#isLoggingIn) return true;
    // The user may exist by now. Other calls find this out by a refusal, but the request Users is never refused.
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
    // A node that lags may find no user, while its leader demands one. Then the call must time out and try another node.
    const hadUser = this.#anonymousAtMs === Number.POSITIVE_INFINITY;
    if (hadUser && this.#repeated.get(call) === call.startedAt) return false;
    this.#repeated.set(call, call.startedAt);
    return true;
  }

  /** Returns undefined after a successful login. Otherwise returns the result for the calls that wait. */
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
    // A server from before version 0.5.0 does not understand the request, and needs no login.
    if (code === "OK" || code === "NoKeyValue") {
      this.#loggedIn = connection;
      this.#anonymousAtMs = grant?.name === "" ? nowMs : Number.POSITIVE_INFINITY;
      return undefined;
    }
    // The calls may get only a refusal. They would take any other reply for their own answer.
    if (reply.kind === "answer" || code === "Unreachable")
      return { ok: false, reason: "refused", wasSent: false, text: "The reply to the login cannot be read" };
    const hasAnother =
      code === "ErrUnauthenticated" &&
      this.#credentials.refused(credential, result, this.#clock.monotonicMs());
    return hasAnother ? this.#logIn() : result;
  }
}
