import { isFromLeader, type NodeId, type RaftMessage, type Term } from "./types.ts";

/**
 * Returns the reply to a message from an outdated term, or undefined if no reply is needed. The reply carries this node's
 * newer term, which makes a stale leader or candidate step down. `envelope` holds the reply's `from`, `to` and `term`.
 */
export function answerToLowerTerm(
  message: RaftMessage,
  envelope: { readonly from: NodeId; readonly to: NodeId; readonly term: Term },
): RaftMessage | undefined {
  if (isFromLeader(message)) return { ...envelope, kind: "heartbeat-reply", context: 0 };
  if (message.kind !== "request-vote") return undefined;
  return { ...envelope, kind: "request-vote-reply", preVote: message.preVote, granted: false };
}
