import { KVError } from "../kv-error.ts";

/**
 * Rethrows a KVError with the matching `LEVEL_*` code, the same `outcome`, and the original as `cause`. Other errors are
 * rethrown unchanged, and so is `ErrCompacted`, because Level has no code for a snapshot that is too old.
 */
export function throwForLevel(error: unknown): never {
  if (!(error instanceof KVError) || error.code === "ErrCompacted") throw error;
  const { outcome, message } = error;
  const withCode = (code: string) => Object.assign(new KVError(outcome, code, message), { cause: error });
  if (error.code === "Aborted") throw Object.assign(withCode("LEVEL_ABORTED"), { name: "AbortError" });
  throw withCode(
    outcome === "refused" || outcome === "done" ? "LEVEL_REMOTE_ERROR" : "LEVEL_CONNECTION_LOST",
  );
}
