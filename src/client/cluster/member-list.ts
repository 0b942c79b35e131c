import { memberReportOf } from "../../api/member-report.ts";
import type { ReservedMember } from "../../api/status.ts";

/** The members of the cluster, as one node knows them. */
export interface MemberList {
  readonly clusterId: string;
  /** The address of the leader (`host:port`), or empty when the node does not know a leader. */
  readonly leader: string;
  /** The node id of the leader, or empty. Use it to find the leader in `members`: two members may have the same address. */
  readonly leaderId: string;
  readonly members: readonly MemberStatus[];
  /** The nodes that were most recently removed from the cluster, with their last addresses. */
  readonly removed: readonly RemovedNode[];
  /** The members that were added, but whose servers have not joined yet. Absent if there are none. */
  readonly reserved?: readonly ReservedMember[];
}

export interface RemovedNode {
  readonly nodeId: string;
  readonly address: string;
  /** The server's configured name, if it has one. */
  readonly name?: string | undefined;
}

/**
 * One member of the cluster. Its replication progress is undefined unless the list comes from the leader. `role` is one
 * of:
 *
 * - `voter`: votes, and counts for the quorum
 * - `incoming`: becomes a voter when the present change of members is complete
 * - `outgoing`: is a voter only until the present change of members is complete
 * - `learner`: gets all log entries, and does not vote
 */
export interface MemberStatus {
  readonly nodeId: string;
  /** The address for clients (`host:port`). */
  readonly address: string;
  /** The address (`host:port`) at which this member's peers connect to it. Undefined if it equals `address`. */
  readonly peerAddress?: string | undefined;
  /** The server's configured name, if it has one. */
  readonly name?: string | undefined;
  readonly role: "voter" | "incoming" | "outgoing" | "learner";
  /** The leader knows that the member has all log entries up to this index. */
  readonly match: number | undefined;
  /** How many log entries the member is behind the leader, as far as the leader knows. */
  readonly lag: number | undefined;
  /** The approximate size, in bytes, of the log entries that the member still lacks: those after the index `match`. */
  readonly lagBytes?: number | undefined;
  /**
   * The reason why a learner cannot become a voter yet. Undefined when it can, or when the list does not come from the
   * leader.
   */
  readonly behind?: string | undefined;
  /** Whether the leader has received anything from the member within the last election timeout. */
  readonly isActive: boolean | undefined;
}

/** Parses a node's member list. Throws SyntaxError if `json` is not JSON. */
export function memberListOf(json: string): MemberList {
  const report = memberReportOf(json);
  const members = report.members.map(
    ({ nodeId, address, role, match, lag, lagBytes, behind, active, ...names }) => {
      // A missing `active` means false in a list from the leader, which alone has `match`, and otherwise unknown.
      const isActive = active ?? (match === undefined ? undefined : false);
      return { nodeId, address, role, match, lag, lagBytes, behind, ...names, isActive };
    },
  );
  return { ...report, members };
}

/** Whether this member list came from the leader. Only the leader knows the match index (`match`) of the members. */
export function isToldByLeader({ members }: MemberList): boolean {
  return members.some(({ match }) => match !== undefined);
}
