import type { ReservedMember } from "../../api/status.ts";
import { printable } from "../../rpc/printable.ts";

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
  /** Absent if there are none. */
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

const roles = ["voter", "incoming", "outgoing", "learner"] as const;

/**
 * Parses a node's member list (api/calls/members.ts). Throws SyntaxError if `json` is not JSON. Tolerates bad content:
 *
 * - A member without an id, an address or a known role is skipped.
 * - Any other field of the wrong type counts as absent.
 * - Control characters are replaced, so that the list is safe to print.
 */
export function memberListOf(json: string): MemberList {
  const fields = fieldsOf(JSON.parse(json));
  const members = fields.get("members");
  return {
    clusterId: textOf(fields.get("clusterId")) ?? "",
    leader: textOf(fields.get("leader")) ?? "",
    leaderId: textOf(fields.get("leaderId")) ?? "",
    members: Array.isArray(members) ? members.flatMap((member: unknown) => memberOf(member) ?? []) : [],
    removed: removedOf(fields.get("removed")),
    ...reservedOf(fields.get("reserved")),
  };
}

/** Whether this member list came from the leader. Only the leader knows the match index (`match`) of the members. */
export function isToldByLeader({ members }: MemberList): boolean {
  return members.some(({ match }) => match !== undefined);
}

function memberOf(value: unknown): MemberStatus | undefined {
  const fields = fieldsOf(value);
  const [nodeId, address] = [textOf(fields.get("nodeId")), textOf(fields.get("address"))];
  const role = roles.find((each) => each === fields.get("role"));
  if (nodeId === undefined || address === undefined || role === undefined) return undefined;
  const isActive = fields.get("active");
  const [match, lag] = [numberOf(fields.get("match")), numberOf(fields.get("lag"))];
  // If `active` is missing, treat it as false in a list from the leader, and as unknown in a list from another member. Use
  // `match` to tell the two cases apart: only the leader's list has it.
  const isKnown = typeof isActive === "boolean" || match !== undefined;
  const [lagBytes, behind] = [numberOf(fields.get("lagBytes")), textOf(fields.get("behind"))];
  const [name, peerAddress] = [textOf(fields.get("name")), textOf(fields.get("peerAddress"))];
  return {
    nodeId,
    address,
    role,
    match,
    lag,
    lagBytes,
    behind,
    ...(name !== undefined && { name }),
    ...(peerAddress !== undefined && { peerAddress }),
    isActive: isKnown ? isActive === true : undefined,
  };
}

function removedOf(value: unknown): RemovedNode[] {
  if (!Array.isArray(value)) return [];
  return value.flatMap((each: unknown) => {
    const fields = fieldsOf(each);
    const [nodeId, address] = [textOf(fields.get("nodeId")), textOf(fields.get("address"))];
    if (nodeId === undefined || address === undefined) return [];
    const name = textOf(fields.get("name"));
    return { nodeId, address, ...(name !== undefined && { name }) };
  });
}

function reservedOf(value: unknown): Pick<MemberList, "reserved"> {
  if (!Array.isArray(value)) return {};
  const members = value.flatMap((each: unknown) => memberOf(each) ?? []);
  return {
    reserved: members.map(({ nodeId, address, role }) => ({
      nodeId,
      address,
      role: role === "voter" ? role : "learner",
    })),
  };
}

function fieldsOf(value: unknown): Map<string, unknown> {
  return new Map(typeof value === "object" && value !== null ? Object.entries(value) : []);
}

function textOf(value: unknown): string | undefined {
  return typeof value === "string" ? printable(value) : undefined;
}

function numberOf(value: unknown): number | undefined {
  return typeof value === "number" ? value : undefined;
}
