import { formatAddress, parseAddress, placeOf } from "../../address/address.ts";
import { isMemberName } from "../../address/server-name.ts";
import type { MemberList, MemberStatus, RemovedNode } from "../../client/cluster/member-list.ts";
import { KvraftError } from "../../lib/error.ts";
import { shellWord } from "../../lib/text.ts";
import { titleOf } from "../../replica/members/profile.ts";
import { usageError } from "../args.ts";
import type { Command } from "../context.ts";

/** A command-line argument that identifies a node: its id, host:port or server name, normalized for comparison. */
export type MemberName = string;

/** Parses a node id, a host:port, or the name of a server. Throws a KvraftError (USAGE) for anything else. */
export function parseMemberName(text: string, command: Command): MemberName {
  if (/^[0-9a-f]{16}$/i.test(text)) return text.toLowerCase();
  const address = parseAddress(text);
  if (address !== undefined) return formatAddress(address);
  const name = text.toLowerCase();
  // Digits alone are a port, or the start of an id.
  if (isMemberName(name) && !/[:\s]|^\d+$/.test(name)) return name;
  throw usageError(
    `${command.name} found ${JSON.stringify(text)}, wanted a node id (16 hexadecimal digits), a host:port or a name`,
    command,
  );
}

/** A node that the user named: a member, or a node that was removed. */
export interface FoundNode {
  readonly nodeId: string;
  readonly address: string;
  /** How messages refer to the node: by its address, plus its name if it has one. */
  readonly title: string;
  /** The node's entry in the list of members. Undefined when the node was removed from the cluster. */
  readonly member: MemberStatus | undefined;
  /**
   * Identifies the node in a `changeMembers` request. If the user chose the member by its address, `address` holds that
   * address, and the leader refuses the request if the address is outdated. Otherwise `address` is empty.
   */
  readonly reference: { readonly nodeId: string; readonly address: string };
}

/**
 * Finds the node with this id, address or name, or else on this host, first among the members. Returns undefined
 * when there is none. Throws a KvraftError (USAGE) when several members have this address or name. That happens when a
 * server has lost its data directory: it joins as a new node while its old node is still a member.
 */
export function findNode(
  { members, removed, reserved = [] }: MemberList,
  name: MemberName,
): FoundNode | undefined {
  const unstarted = reserved.map(
    (each): MemberStatus => ({ ...each, role: "learner", match: undefined, lag: undefined, isActive: false }),
  );
  const all = [...members, ...unstarted];
  const isMeant = [...all, ...removed].some((node) => isNamed(node, name)) ? isNamed : isOnHost;
  const found = all.filter((member) => isMeant(member, name));
  if (found.length > 1) {
    const ids = found.map(({ nodeId, role }) => `${nodeId} (${role})`).join(", ");
    const kind = name.includes(":") || isMeant === isOnHost ? "address" : "name";
    throw new KvraftError(
      "USAGE",
      `Cannot choose a member by the ${kind} ${name}: ${found.length} members have ` +
        `it: ${ids}; use the id instead`,
    );
  }
  const [member] = found;
  if (member !== undefined) {
    const { nodeId, address } = member;
    const reference = { nodeId, address: isAt(member, name) || isMeant === isOnHost ? address : "" };
    return { nodeId, address, title: titleOf(member), member, reference };
  }
  const gone = removed.findLast((node) => isMeant(node, name));
  if (gone === undefined) return undefined;
  const { nodeId, address } = gone;
  return { nodeId, address, title: titleOf(gone), member, reference: { nodeId, address: "" } };
}

function isNamed(node: RemovedNode, name: MemberName): boolean {
  return [node.nodeId, node.name?.toLowerCase()].includes(name) || isAt(node, name);
}

function isOnHost(node: RemovedNode, name: MemberName): boolean {
  return isAt(node, `${name}:${parseAddress(node.address)?.port}`);
}

function isAt(node: RemovedNode, name: MemberName): boolean {
  const [known, given] = [node.address, name].map(parseAddress);
  return known !== undefined && given !== undefined && placeOf(known) === placeOf(given);
}

/** Returns the error for a name that belongs to no member. `action` is what the user wanted to do, such as `promote`. */
export function noMember(action: string, name: MemberName, list: MemberList): KvraftError {
  const known = list.members.map(titleOf).join(", ");
  return new KvraftError(
    "NOT_FOUND",
    `Cannot ${action} ${name}: it is not a member of cluster ${list.clusterId} (members: ${known}); to add a new server, ` +
      `start it with an empty data directory: kvraft server CONFIG --join ${shellWord(list.leader || "HOST:PORT")}`,
  );
}

/**
 * Returns the error for a name that belongs neither to a member nor to a recently removed node. `action` is what the
 * user wanted to do, such as `remove`.
 */
export function neverMember(action: string, name: MemberName, list: MemberList): KvraftError {
  const known = list.members.map((member) => `${titleOf(member)} (${member.nodeId})`).join(", ");
  return new KvraftError(
    "NOT_FOUND",
    `Cannot ${action} ${name}: cluster ${list.clusterId} has no member with this id, address or name, and has ` +
      `not removed one recently; nothing was changed (members: ${known})`,
  );
}
