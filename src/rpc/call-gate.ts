import type { Bytes } from "../lib/bytes.ts";
import type { PendingCall } from "./pending-calls.ts";

/** Holds back the calls of a `ClientEnd` until its connection is prepared for them, for example by a login. */
export interface CallGate {
  /**
   * Called before a request is sent. True makes the call wait. The gate must then call `ClientEnd.release`, but not before
   * this method has returned.
   */
  holds(call: PendingCall): boolean;
  /** Called with each reply. True drops the reply and sends the request again, within the time limit of the call. */
  repeats(call: PendingCall, reply: Bytes): boolean;
}
