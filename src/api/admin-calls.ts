import type { AdminCall } from "./call.ts";
import { clusterCalls } from "./calls/cluster.ts";
import { feedCall } from "./calls/feed.ts";
import { memberCalls } from "./calls/members.ts";
import { snapshotCalls } from "./calls/snapshots.ts";
import { standbyCall } from "./calls/standby.ts";
import { userCalls } from "./calls/users.ts";

/** Every call of the native protocol, except those of keys and watches. */
export const adminCalls = {
  ...clusterCalls,
  ...memberCalls,
  ...snapshotCalls,
  ...userCalls,
  standby: standbyCall,
  feed: feedCall,
};

export type AdminCallName = keyof typeof adminCalls;
type NamedCall = AdminCall<unknown, unknown> & { readonly name: AdminCallName };

export const adminCallsById: ReadonlyMap<number, NamedCall> = new Map(
  Object.entries(adminCalls).map(([name, call]) => [call.id, { ...call, name } as NamedCall]),
);
