import type { Bytes } from "../lib/bytes.ts";
import type { PendingCall } from "./pending-calls.ts";

/** A hook that delays the requests of a `ClientEnd` until the connection is ready, for example until it has logged in. */
export interface CallGate {
  /**
   * Called before a request is sent. Return true to delay it, and later call `ClientEnd.release` to send it. Do not call
   * `release` from inside this method.
   */
  holds(call: PendingCall): boolean;
  /**
   * Called with each reply. Return true to discard the reply and resend the request, for example after the login has
   * expired. Resending does not extend the call's deadline.
   */
  repeats(call: PendingCall, reply: Bytes): boolean;
  /** Says why requests are delayed at present, if the cause is not the server of this connection. */
  delay?(): string | undefined;
}
