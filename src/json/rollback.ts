import type { RollbackPlan, RollbackSummary } from "../client/writes/rollback.ts";
import type { Encoding } from "../lib/bytes.ts";
import { jsonField } from "./records.ts";

export function rollbackJson(
  { to, revision }: RollbackPlan,
  { counts, samples }: RollbackSummary,
  dryRun: boolean,
  encoding?: Encoding,
): object {
  const keys = samples.map(({ action, key }) => ({ action, ...jsonField("key", key, encoding) }));
  return { dryRun, to, revision, counts, keys };
}
