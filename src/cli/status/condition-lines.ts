import { isError, judgeMember, type MemberHealth } from "../../api/cluster-health.ts";
import type { HealthCondition, NodeStatus } from "../../api/status.ts";

/** Returns a line for each of a member's own conditions that `isWanted`. Each line has the address of the member. */
export function ownLines(
  { node: { address, reachable }, own }: MemberHealth,
  isWanted: (each: HealthCondition) => boolean,
): string[] {
  return own
    .filter(isWanted)
    .map(({ message }) => (!reachable && message.includes(address) ? message : `${address}: ${message}`));
}

/** Returns a line for each error of a server, whatever the other servers report. */
export function problemsOf(node: NodeStatus): string[] {
  return ownLines(judgeMember(node, { leader: undefined, shared: [] }), isError);
}

export function slowPartsOf({ address, name = address, findings = [] }: NodeStatus): string[] {
  return findings.map((finding) => `${name}: ${finding}`);
}
