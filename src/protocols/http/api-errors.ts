import { KVError } from "../../client/kv-error.ts";
import { type Status, statuses } from "../../wire/result-status.ts";
import { HttpError, quoted } from "../http1/http-error.ts";

export function wrongMethod(method: string, path: string, allowed: readonly string[]): HttpError {
  const list = allowed.join(", ");
  const error = new HttpError(405, "NoMethod", `Cannot ${method} ${quoted(path)}: wanted one of ${list}`);
  error.headers["Allow"] = list;
  return error;
}

export function busy(problem: string): HttpError {
  return new HttpError(503, "ErrBusy", `Cannot answer now: ${problem}; try again later`, "not-done");
}

/** Maps kvraft's error codes to HTTP statuses. For other codes, `httpErrorOf` chooses the status by the error's outcome. */
const statusByCode = new Map<string, number>([
  ["NoKeyValue", 400],
  ["ErrUnauthenticated", 401],
  ["ErrPermission", 403],
  ["ErrCompacted", 410],
  ["ErrTooLarge", 413],
  ["ErrTooMuch", 413],
  ["ErrStandby", 421],
  ["ErrFenced", 421],
  ["ErrKeyReused", 422],
  ["ErrKeyLimit", 429],
  ["ErrBusy", 503],
  ["ErrLevelDB", 503],
  ["ErrSnapshot", 503],
  ["ErrResultGone", 504],
  ["ErrQuota", 507],
] satisfies [Status, number][]);

/**
 * Converts a KVError to an HttpError, and rethrows unexpected errors. The HTTP status 504 means that the request may have
 * changed data. Any other status means that it has changed nothing.
 */
export function httpErrorOf(error: unknown): HttpError {
  if (error instanceof HttpError) return error;
  if (!(error instanceof KVError)) throw error;
  const { code, outcome, oldestRevision, revision, isTrue } = error;
  const message = code === "Closed" ? "This server is stopping; use another member" : error.message;
  const status =
    outcome === "unknown" ? 504 : (statusByCode.get(code) ?? (outcome === "not-done" ? 503 : 409));
  const branch = isTrue === undefined ? undefined : isTrue ? "then" : "else";
  return Object.assign(new HttpError(status, code, message, outcome), { oldestRevision, revision, branch });
}

/**
 * Returns the status under which the metrics count a failed call. Returns undefined if the error does not count as a refusal
 * by the cluster.
 */
export function refusedStatusOf(error: unknown): Status | undefined {
  if (!(error instanceof KVError) || error.outcome === "done") return undefined;
  if (error.outcome === "unknown") return "CommitTimeout";
  // "Deadline" means that the call timed out before it found a leader that answers. Count that as ErrWrongLeader.
  return error.code === "Deadline" ? "ErrWrongLeader" : statuses.find((status) => status === error.code);
}
