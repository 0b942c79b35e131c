/** etcd's alarms, as the clients of a forwarding standby see them. */

import type { SourceAlarm } from "../../../service/port-host.ts";
import { hexOf } from "../../../standby/etcd/etcd-members.ts";
import type { SourceState } from "../../../standby/source.ts";
import type { RoleRecord } from "../../../wire/standby/role-record.ts";

/** Whether a promotion of this standby has raised the alarm. Clients should notice no promotion, so they never see it. */
export function isOwnAlarm(memberID: bigint, { attempt, withdrawn }: RoleRecord): boolean {
  const id = hexOf(memberID);
  return id === attempt || withdrawn.includes(id);
}

export function foreignAlarmsOf(
  { fences, spaceAlarms = [] }: Pick<SourceState, "fences" | "spaceAlarms">,
  record: RoleRecord,
): SourceAlarm[] {
  const alarmsOf = (ids: readonly string[], name: SourceAlarm["name"]): SourceAlarm[] =>
    ids.map((id) => ({ memberID: BigInt(`0x${id}`), name }));
  return [...alarmsOf(spaceAlarms, "NOSPACE"), ...alarmsOf(fences, "CORRUPT")].filter(
    ({ memberID }) => !isOwnAlarm(memberID, record),
  );
}
