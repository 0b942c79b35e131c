/**
 * Encodes large JSON responses in pieces, so that the event loop is not blocked. For example, 8 MiB of zero bytes become 48
 * MiB of JSON escapes. Encoding them at once took 137 ms, which is close to an election timeout.
 */
import { toUtf8 } from "../../../lib/bytes.ts";
import { jsonEscapeOf } from "../../../lib/text.ts";
import { type BodyStream, type HeaderFields, type HttpResponse, jsonResponse } from "../../http1/response.ts";
import { jsonPieceLength } from "../api-limits.ts";
import type { ApiCall } from "./route.ts";

/** Returns the result of `make` as a JSON response. A large result is encoded and streamed in pieces. */
export function largeJsonResponse(
  call: ApiCall,
  make: () => object,
  headers: HeaderFields = {},
): Promise<HttpResponse> {
  return call.turns.run(() => {
    const json = make();
    const length = lengthOf(json);
    if (length <= jsonPieceLength) return jsonResponse(json, 200, headers);
    return { ...jsonResponse(null, 200, headers), body: jsonLineStream(call, json, length) };
  });
}

export function isOnePiece(json: unknown): boolean {
  return lengthOf(json) <= jsonPieceLength;
}

/** Escapes the line ends of Unicode in JSON. Python's `iter_lines` would cut an event in two at them. */
export function asOneLine(json: string): string {
  return json.replace(/[\u0085\u2028\u2029]/g, jsonEscapeOf);
}

/** Returns a response body that encodes and writes `json` piece by piece, followed by a line feed. */
export function jsonLineStream(
  { turns, exchange }: ApiCall,
  json: object,
  length = lengthOf(json),
): BodyStream {
  return async (write) => {
    // Count the JSON's size twice against the memory limit: once for the JSON, and once for the raw keys and values, which
    // may still be in memory.
    exchange.hold(2 * length);
    const pieces = piecesOf(json);
    for (let isDone = false; !isDone;) {
      const bytes = await turns.run(() => {
        let text = "";
        while (!isDone && text.length < jsonPieceLength) {
          const { done = false, value = "\n" } = pieces.next();
          isDone = done;
          text += value;
        }
        return toUtf8(asOneLine(text));
      });
      await write(bytes);
    }
  };
}

/** Estimates the length of the JSON without its escapes. */
function lengthOf(json: unknown): number {
  if (typeof json === "string") return json.length;
  let length = 16;
  if (Array.isArray(json)) for (const part of json) length += lengthOf(part);
  else if (typeof json === "object")
    for (const name in json) length += lengthOf((json as Record<string, unknown>)[name]);
  return length;
}

function* piecesOf(json: unknown): Generator<string, undefined> {
  if (Array.isArray(json)) yield* piecesOfList(json);
  else if (typeof json === "string") {
    yield '"';
    // A slice may end inside a surrogate pair. That is safe: each half becomes a \u escape, and a JSON parser joins them.
    for (let at = 0; at < json.length; at += jsonPieceLength)
      yield JSON.stringify(json.slice(at, at + jsonPieceLength)).slice(1, -1);
    yield '"';
  } else if (typeof json === "object" && json !== null) {
    yield "{";
    let mark = "";
    for (const [name, part] of Object.entries(json)) {
      if (part === undefined) continue;
      yield `${mark}${JSON.stringify(name)}:`;
      yield* piecesOf(part);
      mark = ",";
    }
    yield "}";
  } else yield JSON.stringify(json);
}

/** Encodes as many elements at once as fit into a piece. Only an element that is larger than a piece is divided. */
function* piecesOfList(list: readonly unknown[]): Generator<string, undefined> {
  yield "[";
  for (let from = 0, to = 0; from < list.length; from = to) {
    if (from > 0) yield ",";
    for (let length = 0; to < list.length; to++) {
      length += lengthOf(list[to]);
      if (length > jsonPieceLength) break;
    }
    if (to > from) yield JSON.stringify(list.slice(from, to)).slice(1, -1);
    else yield* piecesOf(list[to++]);
  }
  yield "]";
}
