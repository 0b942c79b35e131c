import type { AdminCall } from "../../api/call.ts";
import type { RefusalReason } from "../../rpc/reply.ts";
import type { Caller } from "../caller.ts";

/** A request about the members. It is answered once, as a `Caller` is. */
export interface MemberCaller<Answer = void> extends Omit<Caller, "done" | "mayForward"> {
  answered(answer: Answer): void;
}

/** How a member that does not lead passes a call to the leader. */
export interface MemberLeader {
  askLeader<Request>(caller: MemberCaller, call: AdminCall<Request, void>, request: Request): void;
}

/** After ErrBusy the caller asks again. The other statuses are final. */
export interface MemberRefusal {
  readonly status: "ErrBusy" | "ErrMembers" | "ErrLevel";
  readonly text: string;
  readonly reason?: RefusalReason;
}

export function refuseAsFollower(caller: MemberCaller<never>): void {
  caller.refused("ErrWrongLeader", "This node does not lead");
}

export function refuseAsBusy(caller: MemberCaller<never>): void {
  caller.refused("ErrBusy", "Too many requests wait already; try again in a moment");
}
