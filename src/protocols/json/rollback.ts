import type { AuthorPlan } from "../../client/writes/author-rollback.ts";
import type { RollbackPlan, RollbackSummary } from "../../client/writes/rollback.ts";
import type { UndoPlan } from "../../client/writes/undo.ts";
import type { Encoding } from "../../lib/bytes.ts";
import { jsonField } from "./records.ts";

export function rollbackJson(
  {
    to,
    revision,
    deletedUsers,
  }: Pick<RollbackPlan, "to" | "revision"> & Partial<Pick<AuthorPlan, "deletedUsers">>,
  summary: RollbackSummary,
  dryRun: boolean,
  encoding?: Encoding,
): object {
  return { dryRun, to, revision, deletedUsers, ...summaryJson(summary, encoding) };
}

export function undoJson(
  { revisions, revision }: UndoPlan,
  summary: RollbackSummary,
  dryRun: boolean,
  encoding?: Encoding,
): object {
  return { dryRun, undone: revisions, revision, ...summaryJson(summary, encoding) };
}

function summaryJson({ counts, samples }: RollbackSummary, encoding: Encoding | undefined): object {
  return { counts, keys: samples.map(({ action, key }) => ({ action, ...jsonField("key", key, encoding) })) };
}
