import type { Clock } from "../../env/clock.ts";
import type { Replies, ReplyTo } from "../replies.ts";
import { memberWaitersMax } from "../service-limits.ts";

/** A request to change the members or transfer the leadership. It is answered when the change or transfer is complete. */
export interface PendingRequest {
  readonly replyTo: ReplyTo;
  readonly deadlineMs: number;
  /**
   * Polled while the request waits. Returns false to keep waiting. Returns true after it has sent the reply, or has queued a
   * new `PendingRequest` for the next phase.
   */
  readonly settle: () => boolean;
  /** Answers the request when this node loses the leadership before `settle` has returned true. */
  readonly lost: () => void;
}

export interface PendingRequestsOptions {
  readonly clock: Clock;
  readonly replies: Replies;
}

/** The requests about members or the leadership that wait for their outcome. */
export class PendingRequests {
  readonly #options: PendingRequestsOptions;
  #pending: PendingRequest[] = [];

  constructor(options: PendingRequestsOptions) {
    this.#options = options;
  }

  get count(): number {
    return this.#pending.length;
  }

  /** Answers the request now if its outcome is known. Otherwise keeps the request, or refuses it when too many wait. */
  add(request: PendingRequest): void {
    if (request.settle()) return;
    if (this.#pending.length >= memberWaitersMax) this.#options.replies.refuseAsBusy(request.replyTo);
    else this.#pending.push(request);
  }

  /** Answers the requests whose outcome is known now. */
  settle(): void {
    if (this.#pending.length === 0) return;
    // Empty `#pending` before the loop, because `request.settle()` may add a new request to it.
    for (const request of this.#pending.splice(0)) if (!request.settle()) this.#pending.push(request);
  }

  /** Answers the requests whose deadline has passed. */
  expire(): void {
    const nowMs = this.#options.clock.monotonicMs();
    this.#pending = this.#pending.filter(({ replyTo, deadlineMs }) => {
      if (deadlineMs > nowMs) return true;
      this.#options.replies.unknown(replyTo, "The change is not complete yet, and continues");
      return false;
    });
  }

  lostLeadership(): void {
    for (const { lost } of this.#pending) lost();
    this.#pending = [];
  }
}
