import { unreachable } from "../../lib/assert.ts";
import type { LogCommand } from "../command.ts";
import type { Status } from "../result-status.ts";
import { clusterLogin } from "../users/login.ts";
import { isSelfFenced, type RoleRecord } from "./role-record.ts";

/** Whether a cluster with this role applies the command only if it is a primary. `principal` is the sender's. */
export function needsPrimary(command: LogCommand, principal: number | undefined, role: RoleRecord): boolean {
  const { type } = command;
  switch (type) {
    case "put":
    case "delete":
    case "transaction":
    case "renew":
    case "expire":
    case "test":
      return true;
    // A standby applies these only if its own servers send them: for compaction, token signing keys and `auth reset`.
    case "compact":
      return principal !== clusterLogin.principal;
    case "users":
      return principal !== clusterLogin.principal || command.change.type === "change-own-password";
    // A standby purges its own files. A cluster that gets no deletions would keep the value, and lose only its history.
    case "purge":
      return role.role !== "following" || haltOf(role) !== undefined;
    case "clock":
    case "boots":
    case "level":
    case "sweep":
    case "backups":
    case "role":
    case "follow":
      return false;
    default:
      return unreachable(type);
  }
}

/** Returns the cause if the cluster is a standby that gets no more changes until a person acts. */
export function haltOf({ role, trouble }: RoleRecord): string | undefined {
  return role === "following" && trouble?.kind !== "unreachable" ? trouble?.text : undefined;
}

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
