import type { Configuration, NodeId } from "../../../src/raft/types.ts";

/** The definition of a quorum: more than half of the nodes in each half of the configuration that is not empty. */
export function dumbQuorum({ incoming, outgoing }: Configuration, holders: ReadonlySet<NodeId>): boolean {
  return [incoming, outgoing].every(
    (half) => half.length === 0 || 2 * half.filter((id) => holders.has(id)).length > half.length,
  );
}

/** Whether each quorum of `one` shares a node with each quorum of `other`. Tries every way to divide the voters. */
export function alwaysMeet(one: Configuration, other: Configuration): boolean {
  const voters = [...new Set([one, other].flatMap(({ incoming, outgoing }) => [...incoming, ...outgoing]))];
  for (let bits = 0; bits < 1 << voters.length; bits++) {
    const side = new Set(voters.filter((_, at) => bits & (1 << at)));
    const rest = new Set(voters.filter((id) => !side.has(id)));
    if (dumbQuorum(one, side) && dumbQuorum(other, rest)) return false;
  }
  return true;
}
