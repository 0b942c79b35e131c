import type { ChangeResult } from "../../raft/raft-options.ts";
import { encodeMembers, type Members } from "../../replica/members/members.ts";
import { afterJoint, isJoint, withProfile } from "../../replica/members/membership.ts";
import { isSameProfile } from "../../replica/members/profile.ts";
import { type MemberCaller, refuseAsFollower } from "./member-caller.ts";
import type { MembershipContext } from "./membership-context.ts";

/** Proposes new configurations of the cluster to Raft. */
export class ConfigurationChanges {
  readonly #context: MembershipContext;
  /**
   * The last member list in which `updateOwnProfile` found nothing to correct. The leader need not check this list again.
   */
  #checked: Members | undefined;

  constructor(context: MembershipContext) {
    this.#context = context;
  }

  /** Whether a change of the members is under way. */
  get isChanging(): boolean {
    return isJoint(this.#context.replica.members.inForce) || !this.#context.replica.raft.isSettled;
  }

  /**
   * Proposes `wanted` as the new configuration. If that is not possible, sends a refusal to `caller` and returns false.
   */
  propose(caller: MemberCaller<never>, wanted: Members): boolean {
    const { members, driver } = this.#context.replica;
    // Refuse while an earlier membership change is still in its joint phase. The client may retry once that change is
    // complete.
    if (isJoint(members.inForce)) {
      this.refuseAsChanging(caller);
      return false;
    }
    const result = driver.changeConfiguration(encodeMembers(wanted));
    if (!result.ok) this.#refuse(caller, result);
    return result.ok;
  }

  refuseAsChanging(caller: MemberCaller<never>): void {
    const text = "Cannot change the members: another change is under way";
    caller.refused("ErrBusy", text);
  }

  /**
   * Completes a membership change: once the joint configuration is committed, proposes the final configuration (Raft paper,
   * section 6). This also completes a change that an earlier leader began.
   */
  leaveJoint(): void {
    const { raft, driver, members } = this.#context.replica;
    // Raft refuses configuration changes during a leadership transfer, so skip the proposal then. Whichever node leads after
    // the transfer will propose the final configuration.
    const mayChange = driver.isReady && raft.isSettled && !raft.isTransferring;
    if (mayChange && isJoint(members.inForce))
      driver.changeConfiguration(encodeMembers(afterJoint(members.inForce)));
  }

  /**
   * If the member list has an outdated address, name or feature level for this leader, proposes a corrected list. Does
   * nothing on a follower: followers use the class `OwnAddress` instead.
   */
  updateOwnProfile(): void {
    const { profile } = this.#context;
    const { raft, driver, members } = this.#context.replica;
    const { nodeId } = this.#context.replica.identity;
    if (!driver.isReady || !raft.isSettled || members.inForce === this.#checked || isJoint(members.inForce))
      return;
    const own = members.inForce.list.find((member) => member.nodeId === nodeId);
    if (own !== undefined && !isSameProfile(own, profile))
      driver.changeConfiguration(encodeMembers(withProfile(members.inForce, nodeId, profile)));
    else this.#checked = members.inForce;
  }

  #refuse(caller: MemberCaller<never>, result: ChangeResult & { ok: false }): void {
    if (result.reason === "not-leader") return refuseAsFollower(caller);
    const status = result.reason === "busy" ? "ErrBusy" : "ErrMembers";
    caller.refused(status, `Cannot change the members: ${result.text}`);
  }
}
