/** Whether the described cluster has replaced the source `sourceId`, so that the source's standbys may follow it. */
import type { Scope } from "../env/tasks/scope.ts";
import { emptyBytes } from "../lib/bytes.ts";
import { compareWith } from "./comparison.ts";
import { notLeading, type StandbyHost } from "./host.ts";
import { SourceError, type SourceState, type StandbySource } from "./source.ts";
import { replacedClusterId } from "./split-brain.ts";

export function isSuccessor({ record }: SourceState, sourceId: string): boolean {
  return record !== undefined && replacedClusterId(record) === sourceId;
}

/**
 * Whether the successor had exactly the standby's records at the standby's revision, and still has the history from there
 * on. The digests of revisions cannot prove this, because each cluster divides its events into rows in its own way.
 */
export async function continuesHistory(
  host: StandbyHost,
  successor: StandbySource,
  scope: Scope,
): Promise<boolean> {
  const { revision } = host.replica.machine;
  try {
    for (let start: Uint8Array | undefined = emptyBytes; start !== undefined;) {
      if (scope.isClosed) throw notLeading();
      const range = await compareWith(host, successor.page(revision, start), revision, start);
      if (range.differingCount > 0) return false;
      start = range.next;
    }
    return true;
  } catch (error) {
    if (error instanceof SourceError && error.trouble.kind !== "unreachable") return false;
    throw error;
  }
}
