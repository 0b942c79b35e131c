import type { RaftLog } from "./raft-log.ts";
import {
  type AppendEntries,
  type HeartbeatReply,
  type Index,
  isFromLeader,
  type NodeId,
  type RaftMessage,
  type Term,
  termMax,
} from "./types.ts";

/** The state of the receiving node, against which `checkMessage` validates an incoming message. */
export interface Receiver {
  readonly term: Term;
  readonly isLeader: boolean;
  readonly leader: NodeId | undefined;
  readonly log: RaftLog;
  /**
   * The highest log index that this node has accepted from the leader of `term`. 0 if it has accepted nothing from that
   * leader.
   */
  readonly acceptedIndex: Index;
  /**
   * The sequence number (`Heartbeat.context`) of this node's latest heartbeat round. The leader uses these rounds to confirm
   * its leadership before it serves reads. 0 if this node is not the leader.
   */
  readonly readContext: number;
}

/**
 * The advice in the error message when two servers have committed different entries at the same index. This happens only if
 * a data directory has lost acknowledged entries, and no member has noticed the loss.
 */
const twoHistories =
  "then the cluster has two histories, each with writes that the other one lacks: stop all servers, keep every directory, " +
  'save the better history with "kvraft snapshot save FILE --data-dir DIR", and restore it into empty directories';

/**
 * The largest amount by which one message may raise this node's term. Without a limit, a forged message could raise the term
 * to `termMax` and make further elections impossible. With one election every 300 ms, a real cluster would need 58 days to
 * raise its term by this amount.
 */
const termStepMax = 2 ** 24;

/**
 * Validates an incoming Raft message. Returns an error text, or undefined if a correct member could have sent it.
 *
 * Any process can connect and claim to be a member. Without this check, a forged message could fail an assertion and crash
 * the server. The check does not authenticate the sender.
 */
export function checkMessage(message: RaftMessage, receiver: Receiver): string | undefined {
  const { term } = message;
  if (term > termMax) return `term ${term} is beyond the last one, ${termMax}`;
  if (term > receiver.term + termStepMax) return `term ${term} is too far from this node's, ${receiver.term}`;
  if (term < receiver.term) return undefined;
  if (term === receiver.term && isFromLeader(message)) {
    if (receiver.isLeader) return `this node leads term ${term}`;
    if (receiver.leader !== undefined && receiver.leader !== message.from)
      return `${receiver.leader} leads term ${term}`;
  }
  if (message.kind === "append-entries") return problemOfEntries(message, receiver);
  if (message.kind === "heartbeat") return problemOfCommit(message.commit, receiver.log);
  if (message.kind === "heartbeat-reply" && term === receiver.term) return problemOfReply(message, receiver);
  return undefined;
}

/**
 * Returns an error text if the AppendEntries message would overwrite a protected entry, otherwise undefined. These entries
 * are protected:
 *
 * - committed entries (paper 5.4.3)
 * - entries that this node has accepted from the current leader, because a leader never overwrites its own entries (paper
 *   5.3)
 */
function problemOfEntries({ entries, term }: AppendEntries, receiver: Receiver): string | undefined {
  const { log } = receiver;
  const accepted = term === receiver.term ? receiver.acceptedIndex : 0;
  const floor = Math.max(log.commit, accepted);
  for (const entry of entries) {
    if (entry.index > floor) return undefined;
    if (entry.index < log.firstIndex || log.has(entry)) continue;
    const differs = `entry ${entry.index} of term ${entry.term} differs from the one that is`;
    if (entry.index > log.commit) return `${differs} acknowledged here`;
    return `${differs} committed here; if the sender does lead, ${twoHistories}`;
  }
  return undefined;
}

/**
 * Returns an error text if a heartbeat's `commit` lies beyond the end of this node's log, otherwise undefined.
 *
 * A leader never sends a `commit` above the last index that this node has acknowledged. So if the log ends before `commit`,
 * either the sender is not the leader, or this node's disk has lost synced entries.
 */
function problemOfCommit(commit: Index, log: RaftLog): string | undefined {
  if (commit <= log.lastIndex) return undefined;
  return (
    `it says that this node acknowledged the log up to ${commit}, but the log here ends at ${log.lastIndex}; if the ` +
    "sender does lead, then the disk of this node lost writes that were synced: replace this node"
  );
}

function problemOfReply(
  { context }: HeartbeatReply,
  { isLeader, readContext }: Receiver,
): string | undefined {
  return isLeader && context > readContext ? `read round ${context} has not begun` : undefined;
}

/** A message that no correct member can have sent. */
export class InvalidMessage extends Error {
  override readonly name = "InvalidMessage";
}
