/** One member's network is not the cluster's: a firewall, a route or a certificate may be wrong on one machine only. */
import type { SourceProbe } from "../kv/standby/standby-messages.ts";
import { type StandbyHost, sleep } from "./host.ts";
import { askMembers, type MemberAnswer } from "./members.ts";
import { SourceError, type SourceState, type StandbySource, stateOrFailureOf } from "./source.ts";

/** A member needs up to this long to find that the other cluster is silent. */
const probeMsMax = 8_000;
const transferMsMax = 1_000;

export type MemberProbe = MemberAnswer<"probe">;

/** `found` is undefined without the setting. */
export function toProbe(found: SourceState | SourceError | undefined): SourceProbe {
  if (found === undefined || found instanceof SourceError)
    return { isRefused: found !== undefined && found.trouble.kind !== "unreachable" };
  return { isRefused: false, clusterId: found.clusterId };
}

/** Resolves with what the other members find at `standby.of`. It ends early with a voter that reaches `clusterId`. */
export function probeFromMembers({ replica }: StandbyHost, clusterId: string): Promise<MemberProbe[]> {
  const asked = askMembers(replica, "probe", probeMsMax);
  const { promise, resolve } = Promise.withResolvers<MemberProbe[]>();
  for (const each of asked)
    void each.then((probe) => probe.isVoter && reaches(probe, clusterId) && resolve([probe]));
  void Promise.all(asked).then(resolve);
  return promise;
}

/** Tries to transfer the leadership to a voter that reaches `clusterId`. Resolves with whether there is such a voter. */
export async function transferToReaching(
  { replica, env, log }: StandbyHost,
  probes: readonly MemberProbe[],
  clusterId: string,
): Promise<boolean> {
  const voter = probes.find((probe) => probe.isVoter && reaches(probe, clusterId));
  if (voter === undefined) return false;
  if (replica.driver.transferLeadership(voter.nodeId))
    log(
      "warn",
      `this node cannot reach the cluster of standby.of, so it hands the leadership to ${voter.address}`,
    );
  const untilMs = env.clock.monotonicMs() + transferMsMax;
  while (replica.raft.isTransferring && env.clock.monotonicMs() < untilMs) await sleep(env.clock, 5);
  return true;
}

/**
 * Transfers the leadership if this member does not reach `clusterId` and a voter does. Both answer the same question, so the
 * leadership does not circle when all fail alike.
 */
export async function transferIfCutOff(
  host: StandbyHost,
  source: StandbySource | undefined,
  clusterId: string,
  isWanted: () => boolean,
): Promise<boolean> {
  if (host.replica.members.others.length === 0) return false;
  if (toProbe(source && (await stateOrFailureOf(source))).clusterId === clusterId || !isWanted())
    return false;
  const probes = await probeFromMembers(host, clusterId);
  return isWanted() && transferToReaching(host, probes, clusterId);
}

function reaches({ answer }: MemberProbe, clusterId: string): boolean {
  return typeof answer !== "string" && answer.clusterId === clusterId;
}
