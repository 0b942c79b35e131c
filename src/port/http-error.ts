import { KVError, type Outcome } from "../client/kv-error.ts";
import { type Status, statuses } from "../kv/result-status.ts";
import { fromUtf8Strict } from "../lib/bytes.ts";
import { abridged, startOfBytes } from "../lib/text.ts";
import { type HttpResponse, jsonResponse } from "./response.ts";

/** The failure of an HTTP request. It becomes a response with the HTTP status `status` and a JSON body. */
export class HttpError extends Error {
  readonly status: number;
  readonly code: string;
  readonly outcome: Outcome;
  readonly headers: Record<string, string> = {};
  /** The oldest revision that is still readable. Set only if `code` is `ErrCompacted`. */
  oldestRevision: number | undefined;
  /** The revision and the branch of a transaction. Set only if `code` is `ErrResultGone`. */
  revision: number | undefined;
  branch: "then" | "else" | undefined;

  constructor(status: number, code: string, message: string, outcome: Outcome = "refused") {
    super(message);
    this.status = status;
    this.code = code;
    this.outcome = outcome;
    if (status === 503) this.headers["Retry-After"] = "1";
  }

  get json(): object {
    const { code, message, outcome, oldestRevision, revision, branch } = this;
    return { error: { code, message, outcome, oldestRevision, revision, branch } };
  }

  get response(): HttpResponse {
    return jsonResponse(this.json, this.status, this.headers);
  }
}

export function badRequest(problem: string): HttpError {
  return new HttpError(400, "BadRequest", `Cannot read the request: ${problem}`);
}

export function wrongMethod(method: string, path: string, allowed: readonly string[]): HttpError {
  const list = allowed.join(", ");
  const error = new HttpError(405, "NoMethod", `Cannot ${method} ${quoted(path)}: wanted one of ${list}`);
  error.headers["Allow"] = list;
  return error;
}

export function busy(problem: string): HttpError {
  return new HttpError(503, "ErrBusy", `Cannot answer now: ${problem}; try again later`, "not-done");
}

/** Quotes the beginning of a part of a request's head, for an error message. `raw` has one character for each byte. */
export function quoted(raw: string): string {
  const bytes = startOfBytes(Buffer.from(raw.slice(0, 300), "latin1"), 256);
  const escaped = () => raw.slice(0, 61).replace(/[\x80-\xff]/g, escape);
  return JSON.stringify(abridged(fromUtf8Strict(bytes) ?? escaped()));
}

/** Maps kvraft's error codes to HTTP statuses. For other codes, `httpErrorOf` chooses the status by the error's outcome. */
const statusByCode = new Map<string, number>([
  ["NoKeyValue", 400],
  ["ErrUnauthenticated", 401],
  ["ErrPermission", 403],
  ["ErrCompacted", 410],
  ["ErrTooLarge", 413],
  ["ErrTooMuch", 413],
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
export function refusalOf(error: unknown): Status | undefined {
  if (!(error instanceof KVError) || error.outcome === "done") return undefined;
  if (error.outcome === "unknown") return "CommitTimeout";
  // "Deadline" means that the call timed out before it found a leader that answers. Count that as ErrWrongLeader.
  return error.code === "Deadline" ? "ErrWrongLeader" : statuses.find((status) => status === error.code);
}
