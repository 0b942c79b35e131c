import type { Member } from "../../replica/members/members.ts";
import type { ChangeMembers } from "../../rpc/member-messages.ts";
import { Attempt, type Requester } from "../attempts.ts";
import { ServiceError } from "../service-error.ts";
import type { MemberCaller, MemberLeader } from "./member-caller.ts";
import type { MemberContext } from "./member-context.ts";
import type { MemberService } from "./member-service.ts";

/** The pause before a call is repeated, in ms. */
const pauseMs = 25;

/**
 * The members as a protocol adapter sees them, on any member: a follower passes a call to the leader. Each call is harmless
 * when it is done twice, so it is repeated until its outcome is known. It rejects with a ServiceError.
 */
export class Membership {
  readonly #context: MemberContext;
  readonly #service: MemberService;
  readonly #forwarder: MemberLeader;

  constructor(context: MemberContext, service: MemberService, forwarder: MemberLeader) {
    this.#context = context;
    this.#service = service;
    this.#forwarder = forwarder;
  }

  /** The newest configuration that this member knows. It may not be committed yet. */
  get list(): readonly Member[] {
    return this.#context.replica.members.inForce.list;
  }

  change(requester: Requester, wanted: Partial<ChangeMembers>): Promise<void> {
    const change = { promote: [], remove: [], replace: [], ...wanted };
    return this.#repeat(requester, "change-members", { change }, (leader, caller) =>
      leader.change(caller, change),
    );
  }

  transferLeadership(requester: Requester, to: string): Promise<void> {
    return this.#repeat(requester, "transfer-leader", { to }, (leader, caller) =>
      leader.transferLeadership(caller, to),
    );
  }

  async #repeat(
    requester: Requester,
    type: "change-members" | "transfer-leader",
    details: object,
    ask: (leader: MemberLeader, caller: MemberCaller) => void,
  ): Promise<void> {
    const { clock, replica, authorizer } = this.#context;
    const deadlineMs = clock.monotonicMs() + requester.timeoutMs;
    let unknown: ServiceError | undefined;
    let isAudited = false;
    for (;;) {
      const attempt = new MemberAttempt(requester, deadlineMs - clock.monotonicMs());
      const { isReady } = replica.driver;
      // The leader audits a forwarded call when it arrives.
      if (isReady && !isAudited) {
        const problem = authorizer.refusalOf(requester, { type });
        if (problem !== undefined) throw new ServiceError(problem.status, problem.text);
        authorizer.record(requester, type, details);
        isAudited = true;
      }
      ask(isReady ? this.#service : this.#forwarder, attempt);
      try {
        return await attempt.answer;
      } catch (error) {
        if (!(error instanceof ServiceError)) throw error;
        if (error.status === "CommitTimeout") unknown = error;
        else if (error.status !== "ErrWrongLeader" && error.status !== "ErrBusy") throw error;
        await new Promise<void>((resume) => clock.after(pauseMs, resume));
        if (requester.isGone || clock.monotonicMs() >= deadlineMs) throw unknown ?? error;
      }
    }
  }
}

class MemberAttempt extends Attempt<void> implements MemberCaller {
  answered(): void {
    this.resolve();
  }
}
