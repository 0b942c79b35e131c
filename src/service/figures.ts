import type { AdminReply } from "../api/call-reply.ts";
import { orUndefined } from "../lib/or-undefined.ts";
import { type RequestSummary, summaryOf } from "./request-summary.ts";
import type { MemberServices } from "./services.ts";

/**
 * Sums the request statistics of all reachable members, and adds the size of this one. Its own statistics would not show the
 * cluster's load, because a follower may get few requests.
 */
export async function figuresOf(
  member: MemberServices | undefined,
): Promise<RequestSummary & { members: number }> {
  const own = summaryOf(member?.meter);
  const peers = (await member?.status.askPeers(false)) ?? [];
  const all = [own, ...peers.flatMap(({ result }) => figuresIn(result) ?? [])];
  const sum = (pick: (figures: Partial<RequestSummary>) => unknown) =>
    all.map(pick).reduce<number>((total, count) => total + (typeof count === "number" ? count : 0), 0);
  const counts = own.latency.counts.map((_, bucket) => sum(({ latency }) => latency?.counts?.[bucket]));
  return {
    members: all.length,
    reads: sum(({ reads }) => reads),
    writes: sum(({ writes }) => writes),
    refusals: sum(({ refusals }) => refusals),
    latency: { boundsMs: own.latency.boundsMs, counts },
    ...member?.status.size,
  };
}

/** Extracts the request statistics from a peer's status reply, without validating them. */
function figuresIn(reply: AdminReply<string>): Partial<RequestSummary> | undefined {
  return orUndefined(() => (reply.kind === "answer" ? { ...JSON.parse(reply.payload).requests } : undefined));
}
