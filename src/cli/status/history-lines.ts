import type { NodeStatus } from "../../client/kv-client.ts";
import { formatDuration, formatSize } from "../../config/units.ts";
import { roundedAge } from "../../lib/text.ts";

const formats = { age: formatDuration, bytes: formatSize, revisions: String };

/** Returns the line of `kvraft status` that says how far back an undo reaches. An empty database has none. */
export function historyLines(leader: NodeStatus | undefined): string[] {
  if (leader?.history === undefined || leader.revision === 1) return [];
  const { oldestRevision, sinceMs, limit, limitValue = 0 } = leader.history;
  const age =
    sinceMs === undefined || leader.wallTimeMs === undefined
      ? ""
      : ` ${roundedAge(Math.max(0, leader.wallTimeMs - sinceMs))},`;
  const reach =
    oldestRevision === leader.revision
      ? "has no write to undo"
      : `reaches back${age} to revision ${oldestRevision}`;
  const format = limit !== undefined && Object.hasOwn(formats, limit) ? formats[limit] : undefined;
  return [`history: ${reach}${format ? ` (nearest limit: history.${limit} ${format(limitValue)})` : ""}`];
}
