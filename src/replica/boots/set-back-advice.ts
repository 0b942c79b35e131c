/** What to tell a person when members refuse each other, because their data directories were set back. */
import { advice, type Dialect, worded } from "../../lib/advice.ts";
import type { NodeId } from "../../raft/types.ts";
import type { ProcessStart } from "../../rpc/hello.ts";

/** What one member has heard of a member. */
export interface HeardMember extends Pick<ProcessStart, "term" | "index"> {
  readonly name: string;
  readonly isRefused: boolean;
}

export function directoryAdvice(
  nodeId: NodeId,
  dataDir: string | undefined,
  dialect: Dialect | undefined,
): string {
  const replace = worded(advice.replaceSetBack(nodeId, dataDir), dialect);
  return (
    "It must not vote, or acknowledged writes would be lost. If the directory that ran last still exists, start the " +
    "server " +
    `with that one. Else, when the other members have a leader, ${replace}; while they have none, keep every directory`
  );
}

/**
 * Returns the advice on which member to use for a quorum recovery. A peer reports its term and index only as of its start,
 * which may be long ago. But a member is refused only by one that knows a later state, so refused members rank last.
 */
export function forceAdvice(members: readonly HeardMember[]): string {
  const [furthest] = members.toSorted(
    (a, b) => Number(a.isRefused) - Number(b.isRefused) || b.term - a.term || b.index - a.index,
  );
  return (
    "If a majority was reverted, stop all servers, and start the most up-to-date member once with --force-new-cluster. Of " +
    `those that this server has heard of, that is ${furthest!.name}. Then move the others' data directories aside, ` +
    "and add them as new members"
  );
}
