/** Turns the answers from all known addresses into one status for each server. */
import { placeOfText } from "../../address/address.ts";
import { leaderOf } from "../../api/cluster-health.ts";
import type { NodeStatus } from "../../api/status.ts";
import type { ClientEnd } from "../../rpc/client-end.ts";
import { noId } from "../../rpc/hello.ts";

export interface MemberAddress {
  readonly nodeId?: string | undefined;
  readonly address?: string | undefined;
}

/**
 * A server can have several addresses, such as localhost and 127.0.0.1, or a forwarded port. The first that answers stands
 * for it. If none does, the last one stays, which is the address in the list of members.
 */
export function onePerServer(
  nodes: readonly NodeStatus[],
  members: readonly MemberAddress[] = membersIn(nodes),
): NodeStatus[] {
  const idByPlace = new Map(members.map(({ address = "", nodeId }) => [placeOfText(address), nodeId]));
  const rows = new Map<string, NodeStatus>();
  for (const node of nodes) {
    const place = placeOfText(node.address);
    const id = node.reachable || node.isForeign ? node.nodeId : idByPlace.get(place);
    const key = id === undefined || id === noId ? place : id;
    if (!rows.get(key)?.reachable) rows.set(key, node);
  }
  return [...rows.values()];
}

/** Leaves out the silent addresses that are no members, by the leader's list or else by any. Without a list, all stay. */
export function withoutWrongGuesses(nodes: NodeStatus[], ends: readonly ClientEnd[]): NodeStatus[] {
  const connected = ends.filter((end) => end.isConnected);
  const listed = (connected.length > 0 ? connected : ends).flatMap(
    ({ servers }) => servers.match(/\S+/g) ?? [],
  );
  const members = membersIn(nodes).map(({ address = "" }) => address);
  const places = new Set((members.length > 0 ? members : listed).map(placeOfText));
  if (places.size === 0) return nodes;
  return nodes.filter(
    ({ reachable, isForeign, address }) => reachable || isForeign || places.has(placeOfText(address)),
  );
}

/** The members as the leader reports them. Empty without a leader. */
function membersIn(nodes: readonly NodeStatus[]): MemberAddress[] {
  const leader = leaderOf(nodes);
  return leader ? [{ nodeId: leader.nodeId, address: leader.leader }, ...(leader.followers ?? [])] : [];
}
