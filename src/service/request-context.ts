import type { Standby } from "../standby/standby.ts";
import type { Authorizer } from "./access/authorizer.ts";
import type { Problem } from "./command-limits.ts";
import type { Forwarding } from "./forwarding.ts";

/** What the writes and the reads of `RequestProcessor` share. */
export interface RequestContext {
  readonly authorizer: Authorizer;
  readonly forwarder: Forwarding;
  readonly standby: () => Pick<Standby, "ageMs" | "reach" | "writeRefusal">;
  /** The number of requests that wait for their answer. */
  readonly inFlightCount: number;
}

export const busyText = "Too many requests wait already; try again in a moment";
export const freeingSpace: Problem = {
  status: "ErrBusy",
  text: "The leader waits for disk space; try again in a moment",
};
export const roleChanged: Problem = {
  status: "ErrBusy",
  text: "The role of the cluster has just changed; try again",
};
