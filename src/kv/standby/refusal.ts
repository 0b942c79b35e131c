import type { Status } from "../../wire/result-status.ts";
import { isSelfFenced, type RoleRecord } from "../../wire/standby/role-record.ts";

/** Returns the answer of a cluster that is no primary. */
export function roleRefusalOf(record: RoleRecord): {
  readonly status: Status;
  readonly text: string;
} {
  const { role, other } = record;
  if (isSelfFenced(record))
    return {
      status: "ErrFenced",
      text:
        `This cluster is fenced, because ${other!.address} was promoted in its place; use that one. "kvraft status" ` +
        "tells how to export the last writes of this one",
    };
  return role === "fenced"
    ? {
        status: "ErrFenced",
        text: `This cluster is fenced, because its standby takes over; use ${other!.address}`,
      }
    : {
        status: "ErrStandby",
        text:
          `This cluster is a standby, and takes no writes; write to its source ${other!.address}, or ` +
          'promote it with "kvraft standby promote"',
      };
}
