import type { Outcome } from "../../client/kv-error.ts";
import { fromUtf8Strict } from "../../lib/bytes.ts";
import { abridged, startOfBytes } from "../../lib/text.ts";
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
    if (status === 503 || code === "ErrKeyLimit") this.headers["Retry-After"] = "1";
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

export function bodyTooLarge(bytesMax: number): HttpError {
  return new HttpError(
    413,
    "ErrTooLarge",
    `Cannot read the request: its body has more than ${bytesMax} bytes`,
  );
}

/** Quotes the beginning of a part of a request's head, for an error message. `raw` has one character for each byte. */
export function quoted(raw: string): string {
  const bytes = startOfBytes(Buffer.from(raw.slice(0, 300), "latin1"), 256);
  const escaped = () => raw.slice(0, 61).replace(/[\x80-\xff]/g, escape);
  return JSON.stringify(abridged(fromUtf8Strict(bytes) ?? escaped()));
}
