import type { Raft } from "../../raft/raft.ts";
import type { ChangeResult } from "../../raft/raft-options.ts";
import type { NodeId } from "../../raft/types.ts";
import type { Driver } from "../../replica/driver.ts";
import { encodeMembers, type Members } from "../../replica/members/members.ts";
import { afterJoint, isJoint, withProfile } from "../../replica/members/membership.ts";
import { isSameProfile, type Profile } from "../../replica/members/profile.ts";
import type { Replies, ReplyTo } from "../../native/replies.ts";

export interface ConfigurationChangesOptions {
  readonly nodeId: NodeId;
  /** This node's configured addresses and name, and the highest feature level that it supports. */
  readonly profile: Profile;
  readonly raft: Raft;
  readonly driver: Driver;
  readonly replies: Replies;
  /** Returns the members in the newest configuration that this node knows. It may not be committed yet. */
  readonly members: () => Members;
}

/** Proposes new configurations of the cluster to Raft. */
export class ConfigurationChanges {
  readonly #options: ConfigurationChangesOptions;
  /**
   * The last member list in which `updateOwnProfile` found nothing to correct. The leader need not check this list again.
   */
  #checked: Members | undefined;

  constructor(options: ConfigurationChangesOptions) {
    this.#options = options;
  }

  /** Whether a change of the members is under way. */
  get isChanging(): boolean {
    return isJoint(this.#options.members()) || !this.#options.raft.isSettled;
  }

  /**
   * Proposes `wanted` as the new configuration. If that is not possible, sends a refusal to `replyTo` and returns false.
   */
  propose(replyTo: ReplyTo, wanted: Members): boolean {
    const { members, driver } = this.#options;
    // Refuse while an earlier membership change is still in its joint phase. The client may retry once that change is
    // complete.
    if (isJoint(members())) {
      this.refuseAsChanging(replyTo);
      return false;
    }
    const result = driver.changeConfiguration(encodeMembers(wanted));
    if (!result.ok) this.#refuse(replyTo, result);
    return result.ok;
  }

  refuseAsChanging(replyTo: ReplyTo): void {
    const text = "Cannot change the members: another change is under way";
    this.#options.replies.refuse(replyTo, "ErrBusy", text);
  }

  /**
   * Completes a membership change: once the joint configuration is committed, proposes the final configuration (Raft paper,
   * section 6). This also completes a change that an earlier leader began.
   */
  leaveJoint(): void {
    const { raft, driver, members } = this.#options;
    // Raft refuses configuration changes during a leadership transfer, so skip the proposal then. Whichever node leads after
    // the transfer will propose the final configuration.
    const mayChange = driver.isReady && raft.isSettled && !raft.isTransferring;
    if (mayChange && isJoint(members())) driver.changeConfiguration(encodeMembers(afterJoint(members())));
  }

  /**
   * If the member list has an outdated address, name or feature level for this leader, proposes a corrected list. Does
   * nothing on a follower: followers use the class `OwnAddress` instead.
   */
  updateOwnProfile(): void {
    const { raft, driver, members, nodeId, profile } = this.#options;
    if (!driver.isReady || !raft.isSettled || members() === this.#checked || isJoint(members())) return;
    const own = members().list.find((member) => member.nodeId === nodeId);
    if (own !== undefined && !isSameProfile(own, profile))
      driver.changeConfiguration(encodeMembers(withProfile(members(), nodeId, profile)));
    else this.#checked = members();
  }

  #refuse(replyTo: ReplyTo, result: ChangeResult & { ok: false }): void {
    const { replies } = this.#options;
    if (result.reason === "not-leader") return replies.refuseAsFollower(replyTo);
    const status = result.reason === "busy" ? "ErrBusy" : "ErrMembers";
    replies.refuse(replyTo, status, `Cannot change the members: ${result.text}`);
  }
}
