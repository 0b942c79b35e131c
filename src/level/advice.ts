import { KvraftError, replaceNodeAdvice } from "../lib/error.ts";

const repairAdvice = "restore the folder from a copy, or call repair() to keep what can still be read";

/**
 * Adapts a store error to an embedded database. The store's advice to replace the damaged node only fits a cluster, so it
 * becomes advice to restore a copy or call `repair()`. Errors without that advice are returned unchanged.
 */
export function withEmbeddedAdvice<Thrown>(error: Thrown): Thrown | KvraftError {
  if (!(error instanceof KvraftError) || !error.message.includes(replaceNodeAdvice)) return error;
  return new KvraftError(error.code, error.message.replace(replaceNodeAdvice, repairAdvice), {
    cause: error.cause,
  });
}
