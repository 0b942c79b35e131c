/** Decides what a primary does about the cluster at `standby.of`: fence itself, report it, or nothing. */

import type { StandbySettings } from "../config/config.ts";
import type { Trouble } from "../lib/standby-status.ts";
import { detachmentId, isSplitBrainId, selfFenceId, splitBrainId } from "../wire/standby/promotion-note.ts";
import {
  hasFailoverMark,
  isDetachedPrimary,
  type RoleRecord,
  reportsSplitBrain,
} from "../wire/standby/role-record.ts";
import { SourceError, type SourceState } from "./source.ts";
import { replacedClusterId, wasForced } from "./split-brain.ts";

/** What the leader of a primary knows after a probe of the other site. */
export interface PrimaryView {
  readonly clusterId: string;
  readonly record: RoleRecord;
  readonly settings: Pick<StandbySettings, "of" | "forward">;
  readonly found: SourceState | SourceError;
  /** See `ClusterStart`. */
  readonly isStarting: boolean;
}

export interface PrimaryVerdict {
  /** The fields that the role record should have. */
  readonly fields: Partial<RoleRecord> & Pick<RoleRecord, "trouble">;
  /** Why this cluster would not fence itself after a failover, if no error says so. */
  readonly warning?: string | undefined;
}

export function judgePrimary(view: PrimaryView): PrimaryVerdict {
  const { clusterId, record, settings, found, isStarting } = view;
  if (found instanceof SourceError) return withoutAnswer(view, found);
  if (found.role === "following" && found.other!.clusterId === clusterId) {
    const withdrawn = record.withdrawn.filter(
      (id) => id !== detachmentId(record.epoch) && !isSplitBrainId(id),
    );
    const other = record.other?.kind === "etcd" ? record.other : undefined;
    return { fields: { other, withdrawn, trouble: undefined } };
  }
  const attempt = isStarting || isFailover(found) ? fenceFor(view, found) : undefined;
  if (attempt !== undefined) {
    const other = { kind: "kvraft", clusterId: found.clusterId, address: settings.of } as const;
    return { fields: { role: "fenced", other, attempt, trouble: undefined } };
  }
  const trouble = splitBrainWith(view, found);
  if (trouble === undefined) return { fields: { trouble }, warning: idleWarning(view, found) };
  const withdrawn = [...record.withdrawn.filter((id) => !isSplitBrainId(id)), splitBrainId(found.clusterId)];
  return { fields: { trouble, withdrawn } };
}

/** Whether the other site has the mark of a failover, to which a primary yields even if it has kept serving. */
export function isFailover(found: SourceState | SourceError): boolean {
  return !(found instanceof SourceError) && found.record !== undefined && hasFailoverMark(found.record);
}

/**
 * Returns the error that a primary reports after a failed probe. Silence proves nothing, so a split brain stays reported.
 */
export function troubleWithoutAnswer(
  { other, trouble }: RoleRecord,
  failure: SourceError,
): Trouble | undefined {
  if (trouble?.kind === "two primaries") return trouble;
  if (other === undefined || failure.trouble.kind === "unreachable") return undefined;
  const text = `The old primary may take writes too, because this cluster cannot check it. ${failure.message}`;
  return { kind: "halted", text };
}

/**
 * Returns the id of the fence with which a primary yields to `found`, or undefined if it stays the primary. The two
 * clusters never both fence themselves: only a cluster that was promoted by force wins. If both were, the winner is the
 * cluster that has overruled the other by withdrawing its own fence.
 */
function fenceFor({ clusterId, record: own }: PrimaryView, found: SourceState): string | undefined {
  const other = found.record;
  if (other?.role !== "primary" || other.attempt !== undefined || other.other?.clusterId !== clusterId)
    return undefined;
  const fence = selfFenceId(found.clusterId, other.epoch);
  if (isDetachedPrimary(own) || reportsSplitBrain(own, found.clusterId) || own.withdrawn.includes(fence))
    return undefined;
  const wasForcedToo = replacedClusterId(own) === found.clusterId && wasForced(own);
  return !wasForcedToo || other.withdrawn.includes(selfFenceId(clusterId, own.epoch)) ? fence : undefined;
}

function withoutAnswer(view: PrimaryView, failure: SourceError): PrimaryVerdict {
  const { record, settings } = view;
  const trouble = troubleWithoutAnswer(record, failure);
  if (failure.trouble.kind === "unreachable")
    return { fields: { trouble }, warning: trouble ? undefined : idleWarning(view, undefined) };
  if (trouble?.kind === "halted") return { fields: { trouble } };
  const text = `This cluster cannot check ${settings.of}, so it does not fence itself after a failover. ${failure.message}`;
  return trouble === undefined
    ? { fields: { trouble: { kind: "halted", text } } }
    : { fields: { trouble }, warning: text };
}

function splitBrainWith(
  { clusterId, record, settings }: PrimaryView,
  found: SourceState,
): Trouble | undefined {
  if (found.role !== "primary" || found.clusterId === clusterId) return undefined;
  // A detach at the new primary has cleared its `other`, and left only its promotion note.
  const isDetachedThere =
    (found.other ?? record.other) === undefined && found.record?.promotion?.predecessor === clusterId;
  const hasReplacedThis = found.other?.clusterId === clusterId || isDetachedThere;
  // Two primaries that were never a pair are no split brain, unless clients take this cluster for the other.
  if (record.epoch === 0 && !hasReplacedThis && settings.forward !== true) return undefined;
  // After several promotions, each cluster may take the other for the old primary. So only a person can choose.
  const which =
    hasReplacedThis === (record.other?.clusterId === found.clusterId)
      ? ""
      : hasReplacedThis
        ? "was promoted in place of this one, and "
        : "was replaced by this one, but ";
  const where = isDetachedPrimary(record) ? "here" : isDetachedThere && "there, or a drill";
  const detach = where ? `This cluster does not fence itself, because of a detach ${where}. ` : "";
  return {
    kind: "two primaries",
    text:
      `Split brain: the cluster ${settings.of} ${which}takes writes too, and neither gets those of the other. ${detach}` +
      '"kvraft status" compares the two. Stop the one that you give up. Then seed it again, or run ' +
      '"kvraft standby detach" at the one that you keep',
  };
}

/**
 * Returns the warning that `standby.of` protects nothing. `found` is undefined if the other site is silent, and only then
 * may the setting be needless.
 */
function idleWarning(
  { clusterId, record, settings: { of } }: PrimaryView,
  found: SourceState | undefined,
): string | undefined {
  if (record.other !== undefined) return undefined;
  if (isDetachedPrimary(record))
    return (
      `After "kvraft standby detach", this cluster does not fence itself until ${of} follows it again. Seed a ` +
      `standby there${found === undefined ? ", or remove standby.of if that site is gone for good" : ""}`
    );
  const warning = (what: string, remedy: string): string =>
    `standby.of names ${of}, which ${what}. This cluster is a primary with data of its own, and the setting ` +
    `never replaces that. ${remedy}`;
  if (found === undefined)
    return warning("does not answer", "Unless the setting names its standby, remove it");
  if (found.clusterId === clusterId)
    return warning("is this cluster itself", "Name the other site's servers");
  // Two primaries get here only if this cluster has never had another role. A new standby may have been meant.
  const remedy =
    found.role === "primary"
      ? "Correct the setting, or move the data directories of all servers aside to seed a standby"
      : "Correct the setting, or seed that cluster from this one";
  return warning("does not follow this cluster", remedy);
}
