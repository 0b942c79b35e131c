import { KvraftError, replaceNodeAdvice } from "../lib/error.ts";

const repairAdvice = "restore the folder from a copy, or call repair() to keep what can still be read";

/** The store advises to replace a damaged node. Returns the same error with an advice for a store without a cluster. */
export function withEmbeddedAdvice<Thrown>(error: Thrown): Thrown | KvraftError {
  if (!(error instanceof KvraftError) || !error.message.includes(replaceNodeAdvice)) return error;
  return new KvraftError(error.code, error.message.replace(replaceNodeAdvice, repairAdvice), {
    cause: error.cause,
  });
}
