/**
 * Encodes large JSON responses in pieces, so that the event loop is not blocked. For example, 8 MiB of zero bytes become 48
 * MiB of JSON escapes. Encoding them at once took 137 ms, which is close to an election timeout.
 */
import { toUtf8 } from "../../../lib/bytes.ts";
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
    if (isOnePiece(json)) return jsonResponse(json, 200, headers);
    return { ...jsonResponse(null, 200, headers), body: jsonLineStream(call, json) };
  });
}

export function isOnePiece(json: unknown): boolean {
  return lengthOf(json) <= jsonPieceLength;
}

/** Escapes the line ends of Unicode in JSON. Python's `iter_lines` would cut an event in two at them. */
export function asOneLine(json: string): string {
  return json.replace(
    /[\u0085\u2028\u2029]/g,
    (end) => `\\u${end.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/** Returns a response body that encodes and writes `json` piece by piece, followed by a line feed. */
export function jsonLineStream({ turns, exchange }: ApiCall, json: object): BodyStream {
  return async (write) => {
    // Count the JSON's size twice against the memory limit: once for the JSON, and once for the raw keys and values, which
    // may still be in memory.
    exchange.hold(2 * lengthOf(json));
    const pieces = piecesOf(json);
    for (let isDone = false; !isDone; ) {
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
  if (typeof json === "object" && json !== null)
    for (const part of Object.values(json)) length += lengthOf(part);
  return length;
}

function* piecesOf(json: unknown): Generator<string, undefined> {
  if (isOnePiece(json)) yield JSON.stringify(json);
  else if (typeof json === "string") {
    yield '"';
    // A slice may end inside a surrogate pair. That is safe: each half becomes a \u escape, and a JSON parser joins them.
    for (let at = 0; at < json.length; at += jsonPieceLength)
      yield JSON.stringify(json.slice(at, at + jsonPieceLength)).slice(1, -1);
    yield '"';
  } else {
    const isList = Array.isArray(json);
    let mark = isList ? "[" : "{";
    for (const [name, part] of Object.entries(json!)) {
      if (part === undefined) continue;
      yield isList ? mark : `${mark}${JSON.stringify(name)}:`;
      yield* piecesOf(part);
      mark = ",";
    }
    yield isList ? "]" : "}";
  }
}
