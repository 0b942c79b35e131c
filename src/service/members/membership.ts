import { adminCalls } from "../../api/admin-calls.ts";
import type { AdminCall } from "../../api/call.ts";
import type { ChangeMembers, PeerUrlChange } from "../../api/calls/members.ts";
import { ServiceError } from "../../api/service-error.ts";
import { membershipSettingsOf } from "../../config/defaults.ts";
import { sleep } from "../../env/tasks/waits.ts";
import type { NodeId } from "../../raft/types.ts";
import { newId } from "../../replica/datadir/ids.ts";
import type { Member } from "../../replica/members/members.ts";
import { recordsOf } from "../../replica/members/members.ts";
import { reservationOf } from "../../replica/members/reservation.ts";
import { type AsyncCaller, Attempt } from "../attempts.ts";
import type { MemberCaller, MemberLeader } from "./member-caller.ts";
import type { MemberService } from "./member-service.ts";
import type { MembershipContext } from "./membership-context.ts";

/** The pause before a call is repeated, in ms. */
const pauseMs = 25;

/**
 * The members as a protocol adapter sees them, on any member: a follower passes a call to the leader. Each call is harmless
 * when it is done twice, so it is repeated until its outcome is known. It rejects with a ServiceError.
 */
export class Membership {
  readonly #context: MembershipContext;
  readonly #service: MemberService;
  readonly #forwarder: MemberLeader;
  #connectedMs = new Map<NodeId, number>();

  constructor(context: MembershipContext, service: MemberService, forwarder: MemberLeader) {
    this.#context = context;
    this.#service = service;
    this.#forwarder = forwarder;
  }

  /** The members and reservations of the newest configuration that this member knows. It may not be committed yet. */
  get list(): readonly Member[] {
    return recordsOf(this.#context.replica.members.inForce);
  }

  /** Reserves a member with a new id, and resolves with its record. The URLs must pass `arePeerUrls`. */
  async add(caller: AsyncCaller, peerUrls: readonly string[], isLearner: boolean): Promise<Member> {
    const peer: PeerUrlChange = {
      kind: isLearner ? "add-learner" : "add-voter",
      nodeId: newId(this.#context.env),
      peerUrls,
    };
    await this.change(caller, { peer });
    return reservationOf(peer);
  }

  async update(caller: AsyncCaller, nodeId: string, peerUrls: readonly string[]): Promise<void> {
    await this.change(caller, { peer: { kind: "update", nodeId, peerUrls } });
  }

  /** Notes since when each voter is connected. Called several times a second. */
  tick(): void {
    const { clock, config, replica } = this.#context;
    if (!membershipSettingsOf(config).healthyForMs) return;
    const met = replica.members.inForce.list.filter(({ nodeId }) => replica.peers.isMet(nodeId));
    this.#connectedMs = new Map(
      met.map(({ nodeId }) => [nodeId, this.#connectedMs.get(nodeId) ?? clock.monotonicMs()]),
    );
  }

  /**
   * Whether a majority of the voters, without `leaving`, has been connected to this member for `healthyFor`. A member that
   * does not vote may always leave.
   */
  isSteady(leaving?: NodeId): boolean {
    const { clock, config, replica } = this.#context;
    const { healthyForMs } = membershipSettingsOf(config);
    const { incoming } = replica.members.inForce;
    const isOwn = (id: NodeId) => id === replica.identity.nodeId;

    if (healthyForMs === 0 || incoming.length === 1 || (leaving !== undefined && !incoming.includes(leaving)))
      return true;
    const nowMs = clock.monotonicMs();
    const staying = incoming.filter((id) => id !== leaving);
    const steady = staying.filter(
      (id) => isOwn(id) || nowMs - (this.#connectedMs.get(id) ?? nowMs) >= healthyForMs,
    );
    return steady.length > staying.length / 2;
  }

  change(caller: AsyncCaller, wanted: Partial<ChangeMembers>): Promise<void> {
    const change = { promote: [], remove: [], replace: [], ...wanted };
    return this.#repeat(caller, adminCalls.changeMembers, change, (attempt) =>
      this.#service.change(attempt, change),
    );
  }

  transferLeadership(caller: AsyncCaller, to: string): Promise<void> {
    return this.#repeat(caller, adminCalls.transferLeader, to, (attempt) =>
      this.#service.transferLeadership(attempt, to),
    );
  }

  async #repeat<Request>(
    caller: AsyncCaller,
    call: AdminCall<Request, void>,
    request: Request,
    askSelf: (attempt: MemberCaller) => void,
  ): Promise<void> {
    const { clock, replica, authorizer } = this.#context;
    const deadlineMs = clock.monotonicMs() + caller.timeoutMs;
    let unknown: ServiceError | undefined;
    let isAudited = false;
    for (;;) {
      const attempt = new MemberAttempt(caller, deadlineMs - clock.monotonicMs());
      const { isReady } = replica.driver;
      // The leader audits a forwarded call when it arrives.
      if (isReady && !isAudited) {
        const problem = authorizer.refusalOf(caller, { type: call.permission });
        if (problem !== undefined) throw new ServiceError(problem.status, problem.text);
        authorizer.record(caller, call.permission, call.audit!(request)!);
        isAudited = true;
      }
      if (isReady) askSelf(attempt);
      else this.#forwarder.askLeader(attempt, call, request);
      try {
        return await attempt.answer;
      } catch (error) {
        if (!(error instanceof ServiceError)) throw error;
        if (error.status === "CommitTimeout") unknown = error;
        else if (error.status !== "ErrWrongLeader" && error.status !== "ErrBusy") throw error;
        await sleep(clock, pauseMs);
        if (caller.isGone || clock.monotonicMs() >= deadlineMs) throw unknown ?? error;
      }
    }
  }
}

class MemberAttempt extends Attempt<void> implements MemberCaller {
  answered(): void {
    this.resolve();
  }
}
