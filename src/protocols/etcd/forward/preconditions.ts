/** When a standby can forward to its source. */

import type { MemberLink } from "../../../standby/etcd/member-link.ts";
import type { RoleRecord } from "../../../wire/standby/role-record.ts";

const moveAtPromotion = "Remove standby.forward, and let the clients use etcd until the promotion";
export const authEnabledText =
  "This standby forwards nothing while etcd has authentication enabled, because etcd would not know the caller. " +
  moveAtPromotion;
export const tooOldText =
  "This standby forwards nothing to etcd 3.4, which does not tell whether authentication is enabled. " +
  moveAtPromotion;

export function followsEtcd({ role, other }: RoleRecord): boolean {
  return role === "following" && other!.kind === "etcd";
}

export function hasHalted({ trouble }: RoleRecord): boolean {
  return trouble !== undefined && trouble.kind !== "unreachable";
}

export function isTooOld({ clusterMinor }: MemberLink): boolean {
  return clusterMinor < 5;
}
