import type { Configuration, Index, NodeId } from "./types.ts";

/** Returns the ids of all voters, without duplicates. In a joint configuration these are the old and the new voters. */
export function voters(configuration: Configuration): NodeId[] {
  return [...new Set([...configuration.incoming, ...configuration.outgoing])];
}

/** Returns the ids of all voters and learners, without duplicates. */
export function members(configuration: Configuration): NodeId[] {
  return [...new Set([...configuration.incoming, ...configuration.outgoing, ...configuration.learners])];
}

export function isVoter(configuration: Configuration, id: NodeId): boolean {
  return configuration.incoming.includes(id) || configuration.outgoing.includes(id);
}

/**
 * Whether the nodes for which `has` returns true are a quorum. In a joint configuration a quorum is a majority of
 * `incoming` and also a majority of `outgoing` (paper 6).
 */
export function isQuorum(configuration: Configuration, has: (id: NodeId) => boolean): boolean {
  return isMajority(configuration.incoming, has) && isMajority(configuration.outgoing, has);
}

/** Whether an election is lost: the voters that have not refused their vote cannot form a quorum. */
export function isRefused(configuration: Configuration, refused: (id: NodeId) => boolean): boolean {
  return !isQuorum(configuration, (id) => !refused(id));
}

/** Returns the highest log index that is replicated on a quorum. `held` returns a voter's last replicated index. */
export function quorumIndex(configuration: Configuration, held: (id: NodeId) => Index): Index {
  return Math.min(majorityIndex(configuration.incoming, held), majorityIndex(configuration.outgoing, held));
}

function isMajority(ids: readonly NodeId[], has: (id: NodeId) => boolean): boolean {
  if (ids.length === 0) return true;
  let count = 0;
  for (const id of ids) if (has(id)) count++;
  return count > ids.length / 2;
}

/**
 * Returns the largest index that a majority of these voters holds. Example: 7 if three voters hold 5, 7 and 9. Returns
 * infinity if `ids` is empty, so that an empty `outgoing` list does not lower the minimum in `quorumIndex`.
 */
function majorityIndex(ids: readonly NodeId[], held: (id: NodeId) => Index): Index {
  if (ids.length === 0) return Number.POSITIVE_INFINITY;
  let best = Number.NEGATIVE_INFINITY;
  for (const id of ids) {
    const index = held(id);
    if (index <= best) continue;
    let holders = 0;
    for (const other of ids) if (held(other) >= index) holders++;
    if (holders > ids.length / 2) best = index;
  }
  return best;
}
