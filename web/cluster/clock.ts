/** Keys expire by the wall clock of the leader. The browser's clock may differ from it by hours. */

import { leaderOf } from "../../src/api/cluster-health.ts";
import { read } from "../api.ts";
import type { Status } from "./health.ts";

let offsetMs: number | undefined;

/** Reads the status of the cluster, and learns the leader's time from it. */
export async function readStatus(): Promise<Status> {
  const askedMs = Date.now();
  const status = await read<Status>("status");
  const { wallTimeMs } = leaderOf(status.nodes) ?? {};
  if (wallTimeMs) offsetMs = wallTimeMs - askedMs;
  return status;
}

/** Returns the milliseconds until an ISO time of the cluster. Returns undefined until a status has shown a leader. */
export function msUntil(time: string): number | undefined {
  return offsetMs === undefined ? undefined : Math.ceil(Date.parse(time) - Date.now() - offsetMs);
}
