import type { GivenMoment } from "../../config/moment.ts";
import type { KVClient } from "../kv-client.ts";

/** Turns a time into an age. The history has the cluster's times, and the clock of this machine may differ. */
export async function targetAt(
  client: Pick<KVClient, "status">,
  moment: GivenMoment,
  wallMs: () => number,
): Promise<Exclude<GivenMoment, { timeMs: number }>> {
  if (!("timeMs" in moment)) return moment;
  const startMs = wallMs();
  const times = (await client.status()).flatMap(({ wallTimeMs }) => wallTimeMs ?? []);
  const nowMs = wallMs();
  const clusterMs = times.length === 0 ? nowMs : Math.max(...times);
  const aheadMs = clusterMs - Math.min(nowMs, Math.max(startMs, clusterMs));
  return { ageMs: Math.max(0, Math.round(nowMs + aheadMs - moment.timeMs)) };
}
