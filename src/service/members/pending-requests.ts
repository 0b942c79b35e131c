import { memberWaitersMax } from "../service-limits.ts";
import { type MemberCaller, refuseAsBusy } from "./member-caller.ts";
import type { MembershipContext } from "./membership-context.ts";

/** A request to change the members or transfer the leadership. It is answered when the change or transfer is complete. */
export interface PendingRequest {
  readonly caller: MemberCaller<never>;
  readonly deadlineMs: number;
  /**
   * Tries to finish the request. Returns false if the request must keep waiting; `settle` is then called again later.
   * Otherwise returns true, after it has sent the reply or queued a new `PendingRequest` for the next step of the membership
   * change.
   */
  readonly settle: () => boolean;
  /**
   * Called if this node loses the leadership while the request waits. It must send a reply to the client:
   * - ErrWrongLeader, if the change has not begun.
   * - OK, if the client only asked this node to give up the leadership.
   * - Otherwise CommitTimeout, which means that the outcome is unknown.
   */
  readonly lost: () => void;
}

/** Holds the requests to change the members or to transfer the leadership, until their outcome is known. */
export class PendingRequests {
  readonly #context: MembershipContext;
  #pending: PendingRequest[] = [];

  constructor(context: MembershipContext) {
    this.#context = context;
  }

  get count(): number {
    return this.#pending.length;
  }

  /**
   * Answers a membership or leadership request at once if its outcome is known, and otherwise queues it. If the queue is
   * full, refuses the request as busy.
   */
  add(request: PendingRequest): void {
    if (request.settle()) return;
    if (this.#pending.length >= memberWaitersMax) refuseAsBusy(request.caller);
    else this.#pending.push(request);
  }

  /** Checks each waiting request, and answers those that have succeeded or failed by now. */
  settle(): void {
    if (this.#pending.length === 0) return;
    // Empty `#pending` before the loop, because `request.settle()` may add a new request to it.
    for (const request of this.#pending.splice(0)) if (!request.settle()) this.#pending.push(request);
  }

  /** Replies "outcome unknown" to each request whose deadline has passed. The requested change is not cancelled. */
  expire(): void {
    const nowMs = this.#context.clock.monotonicMs();
    this.#pending = this.#pending.filter(({ caller, deadlineMs }) => {
      if (deadlineMs > nowMs) return true;
      caller.unknown("The change is not complete yet, and continues");
      return false;
    });
  }

  lostLeadership(): void {
    for (const { lost } of this.#pending) lost();
    this.#pending = [];
  }
}
