/**
 * The result of `planChange`: a requested membership change is already done, can be made now, or is refused. If any part
 * of a request is impossible, the whole request is refused.
 */

import type { ChangeMembers, NamedMember } from "../../api/calls/members.ts";
import { type Members, recordsOf, wasRemoved } from "./members.ts";
import type { VoterChange } from "./membership.ts";
import { titleOf } from "./profile.ts";

export type ChangePlan =
  | { readonly kind: "done" }
  | ({ readonly kind: "change" } & VoterChange)
  | { readonly kind: "refused"; readonly text: string };

/**
 * A node's role as `planChange` sees it. During a joint configuration, a member that is becoming a voter already counts as
 * `voter`, and a voter that is leaving as `removed`.
 */
type EffectiveRole = "voter" | "learner" | "removed" | "unknown";

type NodeIdOf = VoterChange["promote"][number];

export function planChange(members: Members, change: ChangeMembers): ChangePlan {
  const text = namedTwice(members, change) ?? problemOf(members, change);
  if (text !== undefined) return { kind: "refused", text };
  const isIn =
    (...wanted: readonly EffectiveRole[]) =>
    (named: NamedMember) =>
      wanted.includes(standingOf(members, named));
  const coming = [...change.promote, ...change.replace.map((pair) => pair.new)];
  const going = [...change.remove, ...change.replace.map((pair) => pair.old)];
  const promote = idsOf(coming.filter(isIn("learner")));
  const remove = idsOf(going.filter(isIn("voter", "learner")));
  return promote.length + remove.length === 0 ? { kind: "done" } : { kind: "change", promote, remove };
}

function standingOf(members: Members, { nodeId }: NamedMember): EffectiveRole {
  const role = recordsOf(members).find((member) => member.nodeId === nodeId)?.role;
  if (role === "learner") return "learner";
  if (role === "voter" || role === "incoming") return "voter";
  return role === "outgoing" || wasRemoved(members, nodeId) ? "removed" : "unknown";
}

/**
 * Returns an error text if the request asks for two different changes of one node, for example to promote and to remove it.
 * Otherwise returns undefined. The request may repeat the same change.
 */
function namedTwice(members: Members, { promote, remove, replace }: ChangeMembers): string | undefined {
  const same = replace.find((pair) => pair.old.nodeId === pair.new.nodeId);
  if (same !== undefined)
    return `Cannot replace ${nameOf(members, same.old)} by itself: OLD and NEW are the same node`;
  const pairs = new Map(replace.map((pair) => [`${pair.old.nodeId} ${pair.new.nodeId}`, pair]));
  const coming = [...idsOf(promote), ...[...pairs.values()].map((pair) => pair.new.nodeId)];
  const going = [...idsOf(remove), ...[...pairs.values()].map((pair) => pair.old.nodeId)];
  const all = [...coming, ...going];
  const twice = all.find((id, at) => all.indexOf(id) !== at);
  if (twice === undefined) return undefined;
  const name = nameOf(members, { nodeId: twice, address: "" });
  if (coming.includes(twice) && going.includes(twice))
    return `Cannot change the members: ${name} is named both as one that comes and as one that goes; ask for one thing`;
  return `Cannot change the members: ${name} is named twice; name each node once`;
}

function problemOf(members: Members, { promote, remove, replace }: ChangeMembers): string | undefined {
  for (const named of [...promote, ...remove, ...replace.flatMap((pair) => [pair.old, pair.new])]) {
    const text = problemOfAddress(members, named);
    if (text !== undefined) return text;
  }
  for (const named of promote) {
    const text = problemOfPromotion(members, named, "make a voter of");
    if (text !== undefined) return text;
  }
  for (const named of remove)
    if (standingOf(members, named) === "unknown")
      return `Cannot remove ${named.nodeId}: it is not a member, and was not removed recently; ${listOfMembers(members)}`;
  for (const pair of replace) {
    const text = problemOfPair(members, pair.old, pair.new);
    if (text !== undefined) return text;
  }
  return undefined;
}

/**
 * Returns an error text if a request gives both a member's node id and its address, but that member now has a different
 * address. The request is then ambiguous: the operator may mean another member, which now has the given address.
 */
function problemOfAddress(members: Members, { nodeId, address }: NamedMember): string | undefined {
  const found = members.list.find((member) => member.nodeId === nodeId);
  if (found === undefined || address === "" || found.address === address) return undefined;
  return (
    `Cannot change the members: node ${nodeId} is at ${found.address} now, not at ${address}; look at ` +
    `"kvraft member list"`
  );
}

function problemOfPromotion(members: Members, named: NamedMember, action: string): string | undefined {
  const standing = standingOf(members, named);
  const name = nameOf(members, named);
  if (standing === "removed")
    return `Cannot ${action} ${name}: it was removed from the cluster; move its directory aside and start it with --join`;
  if (standing === "unknown")
    return `Cannot ${action} ${name}: it is not a member; start it with "kvraft server CONFIG --join HOST:PORT" first`;
  return undefined;
}

function problemOfPair(members: Members, old: NamedMember, next: NamedMember): string | undefined {
  const [oldStanding, newStanding] = [standingOf(members, old), standingOf(members, next)];
  const [oldName, newName] = [nameOf(members, old), nameOf(members, next)];
  const action = `Cannot replace ${oldName} by ${newName}`;
  if (oldStanding === "unknown")
    return (
      `${action}: ${oldName} is not a member, and was not removed recently, and ${newName} is ` +
      `${standingNames[newStanding]}; ${listOfMembers(members)}`
    );
  if (oldStanding === "learner" && newStanding === "voter")
    return (
      `${action}: ${oldName} is a learner and ${newName} is a voter, so OLD and NEW may be the wrong way round; to ` +
      `replace the voter, use "kvraft member replace ${next.nodeId}=${old.nodeId}"`
    );
  if (oldStanding === "learner")
    return (
      `${action}: ${oldName} is a learner, so that there would be one voter more; use ` +
      `"kvraft member add ${next.nodeId}" and "kvraft member remove ${old.nodeId}"`
    );
  const problem = problemOfPromotion(members, next, `replace ${oldName} by`);
  if (problem !== undefined) return problem;
  if (oldStanding === "voter" && newStanding === "voter")
    return (
      `${action}: ${newName} is a voter already, so that there would be one voter fewer; if that is wanted, use ` +
      `"kvraft member remove ${old.nodeId}"`
    );
  if (oldStanding === "removed" && newStanding === "learner")
    return (
      `${action}: ${oldName} was removed already, and ${newName} is a learner; to make a voter of it use ` +
      `"kvraft member add ${next.nodeId}"`
    );
  return undefined;
}

const standingNames: Readonly<Record<EffectiveRole, string>> = {
  voter: "a voter",
  learner: "a learner",
  removed: "removed",
  unknown: "not a member either",
};

/** Formats a node for error messages as "NAME at ADDRESS (ID)", leaving out the parts that are unknown. */
function nameOf({ list, removed }: Members, { nodeId, address }: NamedMember): string {
  const known = [...list, ...removed].find((member) => member.nodeId === nodeId);
  const title = known === undefined ? address : titleOf(known);
  return title === "" ? nodeId : `${title} (${nodeId})`;
}

function listOfMembers({ list }: Members): string {
  return `the members are ${list.map((member) => `${titleOf(member)} (${member.nodeId})`).join(", ")}`;
}

/** Returns the node ids of `named`, without duplicates. */
function idsOf(named: readonly NamedMember[]): NodeIdOf[] {
  return [...new Set(named.map(({ nodeId }) => nodeId as NodeIdOf))];
}
