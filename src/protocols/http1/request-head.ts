/**
 * The head of an HTTP/1 request (RFC 9112). Ambiguous syntax is refused, to prevent request smuggling.
 *
 *     head   := method " " target " HTTP/1." digit CRLF (header CRLF)* CRLF
 *     target := path query? | "http" "s"? "://" host path? query? | "*"
 *     header := name ":" blanks value blanks
 *
 * Example: "GET /v1/kv/a HTTP/1.1\r\nHost: db1\r\n\r\n". Strings in this file hold one byte per character (Latin-1).
 */
import { badRequest, HttpError, quoted } from "./http-error.ts";
import { headersMax } from "./http-limits.ts";

export interface HttpRequestHead {
  readonly method: string;
  /** The raw URL path. It is not decoded or normalized, because `//` and `..` may be part of a database key. */
  readonly path: string;
  /** The text after `?`. */
  readonly query: string;
  /**
   * The header values, by lower-case name. The values of a repeated header are joined with commas. `host` is
   * that of the target, if the target has one.
   */
  readonly headers: ReadonlyMap<string, string>;
}

export interface Http1RequestHead extends HttpRequestHead {
  readonly bodyBytes: number | "chunked";
  /** Whether the client speaks HTTP/1.0, which has no chunked encoding. */
  readonly isOld: boolean;
  /** Whether the connection ends after the response. */
  readonly isLast: boolean;
}

const requestLine = /^([A-Z][A-Z_-]{0,19}) ([!-~\x80-\xff]+) HTTP\/1\.(\d)$/;
const methodName = /^[A-Z][A-Z_-]{0,19}$/;
const targetText = /^[!-~\x80-\xff]+$/;
const hostAndPort = /^(\[[\w:.%~-]+\]|[\w.~%!$&'()*+,;=-]*)(:\d*)?$/;
const headerLine = /^([\w!#$%&'*+.^`|~-]+):([\t -~\x80-\xff]*)$/;
const singleHeaders = ["host", "authorization", "content-length", "transfer-encoding"];

/** Parses the request line and headers. `text` excludes the final CRLF CRLF. Throws an HttpError if it is malformed. */
export function parseRequestHead(text: string): Http1RequestHead {
  // Skip a leading empty line, which some clients send after the body of their previous request.
  const [first = "", ...lines] = text.replace(/^\r\n/, "").split("\r\n", headersMax + 2);
  const [, method, given = "", minor] = requestLine.exec(first) ?? [];
  const [, host, rest = ""] = /^https?:\/\/([^/?]+)\/?(.*)$/i.exec(given) ?? [];
  const target = host === undefined ? given : `/${rest}`;
  if (method === undefined || !isTarget(method, target))
    throw badRequest(`found ${quoted(first)}, wanted a line such as "GET /version HTTP/1.1"`);
  const headers = parseHeaders(lines);
  const isOld = minor === "0";
  if (!isOld && !headers.has("host")) throw badRequest("the header Host is missing");
  // The message does not quote the host, because a URL may have a password before it.
  if (![host, headers.get("host")].every((each = "") => hostAndPort.test(each)))
    throw badRequest(
      "the host in the URL or in the header Host is not a name or an address with an optional port",
    );
  if (host !== undefined) headers.set("host", host);
  const { path, query } = headOf(method, target, headers);
  return {
    method,
    path,
    query,
    headers,
    bodyBytes: bodyBytesOf(headers, isOld),
    isOld,
    isLast: isOld || /\bclose\b/i.test(headers.get("connection") ?? ""),
  };
}

/** Returns the head of a request of HTTP/2, and adds `host` to its headers. Throws an HttpError if it is malformed. */
export function http2HeadOf(headers: Map<string, string>): HttpRequestHead {
  const [method, target, authority] = [
    headers.get(":method")!,
    headers.get(":path")!,
    headers.get(":authority"),
  ];
  if (!methodName.test(method) || !targetText.test(target) || !isTarget(method, target))
    throw badRequest(`found ${quoted(`${method} ${target}`)}, wanted a request such as "GET /version"`);
  if (authority !== undefined) headers.set("host", authority);
  return headOf(method, target, headers);
}

function isTarget(method: string, target: string): boolean {
  return target.startsWith("/") || (target === "*" && method === "OPTIONS");
}

function headOf(method: string, target: string, headers: ReadonlyMap<string, string>): HttpRequestHead {
  // Refuse compressed or partial bodies, which would otherwise be stored as if they were the plain, complete value.
  if (!/^(identity)?$/i.test(headers.get("content-encoding") ?? "") || headers.has("content-range"))
    throw badRequest("Content-Encoding and Content-Range are not supported; send the whole body as it is");
  const mark = target.includes("?") ? target.indexOf("?") : target.length;
  return { method, path: target.slice(0, mark), query: target.slice(mark + 1), headers };
}

/** Parses the lines of a head, or the trailers after the last chunk of a body. Throws an HttpError. */
export function parseHeaders(lines: readonly string[]): Map<string, string> {
  if (lines.length > headersMax)
    throw new HttpError(
      431,
      "ErrTooLarge",
      `Cannot read the request: it has more than ${headersMax} headers`,
    );
  const headers = new Map<string, string>();
  for (const [at, line] of lines.entries()) {
    const match = headerLine.exec(line);
    // The message does not quote the line, which may hold a password.
    if (match === null) throw badRequest(`header ${at + 1} does not have the form "Name: value"`);
    const [name, value] = [match[1]!.toLowerCase(), withoutBlanks(match[2]!)];
    const earlier = headers.get(name);
    if (earlier !== undefined && singleHeaders.includes(name))
      throw badRequest(`the header ${name} is there twice`);
    headers.set(name, earlier === undefined ? value : `${earlier}, ${value}`);
  }
  return headers;
}

/** Removes spaces and tabs at both ends. `trim` would also remove the byte 0xA0, which is not white space in HTTP. */
function withoutBlanks(text: string): string {
  let [start, end] = [0, text.length];
  while (start < end && " \t".includes(text[start]!)) start++;
  while (start < end && " \t".includes(text[end - 1]!)) end--;
  return text.slice(start, end);
}

function bodyBytesOf(headers: ReadonlyMap<string, string>, isOld: boolean): number | "chunked" {
  const [length, coding] = [headers.get("content-length"), headers.get("transfer-encoding")];
  if (coding === undefined) {
    if (length === undefined || /^\d{1,15}$/.test(length)) return Number(length ?? 0);
    throw badRequest(`Content-Length is ${quoted(length)}, must be a whole number`);
  }
  if (coding.toLowerCase() === "chunked" && length === undefined && !isOld) return "chunked";
  throw badRequest('Transfer-Encoding must be "chunked", with HTTP/1.1 and without Content-Length');
}

/** Parses the line before a chunk of a body, such as "1f", and returns the size of the chunk. Throws an HttpError. */
export function parseChunkSize(line: string): number {
  const [, digits] = /^0*([0-9a-f]{1,8})(?:[ \t]*;[\t -~\x80-\xff]*)?$/i.exec(line) ?? [];
  if (digits === undefined) throw badRequest(`found ${quoted(line)}, wanted the size of a chunk`);
  return Number.parseInt(digits, 16);
}
