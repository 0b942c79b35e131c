/** Describes a split brain, from the role records of the two clusters after a forced promotion. */

import type { SideSummary } from "../api/calls/standby.ts";
import { revisionsAhead } from "../kv/history/restored-revision.ts";
import type { StateReader } from "../kv/state-reader.ts";
import { KvraftError } from "../lib/error.ts";
import type { RoleRecord } from "../wire/standby/role-record.ts";

/**
 * Returns the id of the cluster that a primary has replaced. Without a promotion note, the record keeps that id only until
 * the replaced cluster follows this primary.
 */
export function replacedClusterId({ role, promotion, other }: RoleRecord): string | undefined {
  return role === "primary" ? (promotion?.predecessor ?? other?.clusterId) : undefined;
}

/** Whether the last promotion was forced. The result is valid only for a primary that has replaced another cluster. */
export function wasForced({ promotion, attempt }: RoleRecord): boolean {
  return promotion?.isForced ?? attempt === undefined;
}

export function summarize(machine: StateReader): SideSummary {
  const { revision, compactRevision } = machine;
  try {
    return { revision, compactRevision, wallMs: machine.originOf(revision).timeMs };
  } catch (error) {
    if (error instanceof KvraftError) return { revision, compactRevision };
    throw error;
  }
}

/** Describes one side of a split brain in one line for the operator. */
export function describeSide(name: string, record: RoleRecord, summary: SideSummary): string {
  return `${name}: ${promotionText(record)}; ${lastWriteText(record, summary)}`;
}

function promotionText(record: RoleRecord): string {
  const { promotion } = record;
  if (promotion === undefined && replacedClusterId(record) === undefined) return "no promotion on record";
  const kind = wasForced(record) ? "promoted by force" : "promoted in a switchover";
  return promotion === undefined
    ? `${kind} under version 0.9.0, which records no time`
    : `${kind} at ${timeText(promotion.wallMs)}, after revision ${promotion.revision}`;
}

function lastWriteText({ promotion }: RoleRecord, summary: SideSummary): string {
  const { revision, wallMs } = summary;
  if (
    promotion !== undefined &&
    revision === promotion.revision + Number(promotion.isForced) * revisionsAhead
  )
    return "no write since then";
  return `last write at revision ${revision}${wallMs === undefined ? "" : `, at ${timeText(wallMs)}`}`;
}

function timeText(wallMs: number): string {
  return new Date(Math.min(wallMs, 8.64e15)).toISOString().replace(/\.\d+/, "");
}
