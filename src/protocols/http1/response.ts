import type { Bytes } from "../../lib/bytes.ts";

export type HeaderFields = Readonly<Record<string, string>>;

export interface HttpResponse {
  readonly status: number;
  /** Header values are sent unescaped, so they must not come from a request or from stored data. */
  readonly headers: HeaderFields;
  readonly body: string | Bytes | BodyStream;
}

/**
 * A function that streams a response body by calling `write`. `write` resolves when the client is ready for more, and
 * rejects after a disconnect. If the `BodyStream` itself rejects, the connection is aborted, so that the client can tell
 * that the body is incomplete.
 */
export type BodyStream = (write: (bytes: Bytes) => Promise<void>) => Promise<void>;

export function jsonResponse(json: unknown, status = 200, headers: HeaderFields = {}): HttpResponse {
  return {
    status,
    headers: { "Content-Type": "application/json", ...headers },
    body: `${JSON.stringify(json)}\n`,
  };
}

export const reasonPhrases: Readonly<Record<number, string>> = {
  200: "OK",
  201: "Created",
  304: "Not Modified",
  400: "Bad Request",
  401: "Unauthorized",
  403: "Forbidden",
  404: "Not Found",
  405: "Method Not Allowed",
  409: "Conflict",
  410: "Gone",
  412: "Precondition Failed",
  413: "Content Too Large",
  414: "URI Too Long",
  421: "Misdirected Request",
  422: "Unprocessable Content",
  429: "Too Many Requests",
  431: "Request Header Fields Too Large",
  499: "Client Closed Request",
  500: "Internal Server Error",
  501: "Not Implemented",
  503: "Service Unavailable",
  504: "Gateway Timeout",
  507: "Insufficient Storage",
};

/** Default headers that stop a browser from caching a response, executing it, or exposing it to another site. */
export const safeHeaders: HeaderFields = {
  "Cache-Control": "no-store",
  "X-Content-Type-Options": "nosniff",
  "Content-Security-Policy": "default-src 'none'; sandbox",
  "Cross-Origin-Resource-Policy": "same-origin",
};
const safeDefaults = Object.entries(safeHeaders).map(([name, value]) => ({
  name,
  line: `${name}: ${value}\r\n`,
}));

/** The header Date of the last response. It changes once a second, and formatting it costs more than all other headers. */
let lastDate = { second: Number.NaN, line: "" };

/** Formats the status line and headers. `framing` holds preformatted header lines, such as Content-Length, with CRLFs. */
export function responseHead({ status, headers }: HttpResponse, framing: string, nowMs: number): string {
  const second = Math.floor(nowMs / 1000);
  if (second !== lastDate.second) lastDate = { second, line: `Date: ${new Date(nowMs).toUTCString()}\r\n` };
  let head = `HTTP/1.1 ${status} ${reasonPhrases[status]}\r\n${lastDate.line}`;
  for (const name in headers) head += `${name}: ${headers[name]}\r\n`;
  for (const { name, line } of safeDefaults) if (headers[name] === undefined) head += line;
  return `${head}${framing}\r\n`;
}
