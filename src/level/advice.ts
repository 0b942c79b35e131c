import { KvraftError, replaceNodeAdvice } from "../lib/error.ts";

const repairAdvice = "restore the folder from a copy, or call repair() to keep what can still be read";

/**
 * Rewrites an error that advises replacing the damaged node, which only makes sense in a cluster. The new message advises
 * a restore or `repair()`. Other errors are returned unchanged.
 */
export function withEmbeddedAdvice<Thrown>(error: Thrown): Thrown | KvraftError {
  if (!(error instanceof KvraftError) || !error.message.includes(replaceNodeAdvice)) return error;
  return new KvraftError(error.code, error.message.replace(replaceNodeAdvice, repairAdvice), {
    cause: error.cause,
  });
}
