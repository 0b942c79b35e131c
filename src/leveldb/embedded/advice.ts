import { advice, worded } from "../../lib/advice.ts";
import { explanationOf, KvraftError } from "../../lib/error.ts";

const repairAdvice = "restore the directory from a copy, or call repair() to keep what can still be read";

/**
 * Rewrites the advice in a store error for an embedded database. The store advises replacing the corrupt node, which makes
 * sense only in a cluster. The new advice is to restore a copy or call `repair()`. Other errors are returned unchanged.
 */
export function withEmbeddedAdvice<Thrown>(error: Thrown): Thrown | KvraftError {
  if (!(error instanceof KvraftError) || error.code !== "CORRUPTION") return error;
  const explanation = explanationOf(error);
  if (worded(explanation.advice ?? "") !== worded(advice.replaceNode)) return error;
  return new KvraftError(error.code, { ...explanation, advice: repairAdvice }, { cause: error.cause });
}
