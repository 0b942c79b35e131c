/** What makes the headers of a request well-formed (RFC 9113, sections 8.2 and 8.3). */

/** A field is checked once, however often a client names it by its index. */
export interface HeaderField {
  readonly name: string;
  readonly value: string;
  readonly isValid: boolean;
}

export type RequestHeaders = Map<string, string>;

const validName = /^(?::(?:method|scheme|authority|path)|[!-9;-@[-~]+)$/;
const invalidValue = /[\0\r\n]|^[ \t]|[ \t]$/;
const plainPath = /^\/v[13]\//;
const hopByHop = new Set(["connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade"]);

/** The form of `:authority` is not checked, because etcd's clients 3.4 and 3.5.0 put a URL or a list there. */
export function headerField(name: string, value: string): HeaderField {
  const isAllowed = !hopByHop.has(name) && (name !== "te" || value === "trailers");
  return { name, value, isValid: isAllowed && validName.test(name) && !invalidValue.test(value) };
}

/**
 * Returns undefined for a malformed request. The values of a repeated field are joined, as in HTTP/1.1. In gRPC the first
 * value counts, as in etcd, and only `tracestate` is joined, as W3C Trace Context demands.
 */
export function requestHeadersOf(fields: readonly HeaderField[]): RequestHeaders | undefined {
  const headers = new Map<string, string>();
  let hasRegular = false;
  let repeated: HeaderField[] | undefined;
  for (const field of fields) {
    const { name, value, isValid } = field;
    const isRepeated = headers.has(name);
    if (!isValid || (isPseudo(name) && (hasRegular || isRepeated))) return undefined;
    if (name === "content-length" && (isRepeated || !/^\d{1,15}$/.test(value))) return undefined;
    hasRegular = !isPseudo(name);
    if (!isRepeated) headers.set(name, value);
    else {
      repeated ??= [];
      repeated.push(field);
    }
  }
  if (repeated !== undefined) {
    const joinsAll = !isGrpc(headers);
    for (const { name, value } of repeated)
      if (joinsAll || name === "tracestate") headers.set(name, `${headers.get(name)},${value}`);
  }
  return headers.get(":method") && headers.get(":scheme") && headers.get(":path") ? headers : undefined;
}

/** No path of the HTTP API or of etcd's gateway is gRPC, whose errors have status 200 and would look like success. */
export function isGrpc(headers: RequestHeaders): boolean {
  return (
    headers.get("content-type")?.startsWith("application/grpc") === true &&
    !plainPath.test(headers.get(":path") ?? "")
  );
}

export function areValidTrailers(fields: readonly HeaderField[]): boolean {
  return fields.every(({ name, isValid }) => isValid && !isPseudo(name));
}

function isPseudo(name: string): boolean {
  return name.charCodeAt(0) === 0x3a;
}
