/**
 * Encodes large JSON in pieces. A value of 8 MiB of zeros is valid text, and becomes 48 MiB of JSON. In one step that took
 * 137 ms, which is near the time after which followers start an election.
 */
import { toUtf8 } from "../../lib/bytes.ts";
import { jsonPieceLength } from "../http-limits.ts";
import { type BodyStream, type HeaderFields, type HttpResponse, jsonResponse } from "../wire/response.ts";
import type { ApiCall } from "./route.ts";

/** Returns a response with the result of `make`, which may have any size. */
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

/** Writes `json` and a line end. */
export function jsonLineStream({ turns, exchange }: ApiCall, json: object): BodyStream {
  return async (write) => {
    // The bytes from which the JSON was made may still be in memory, too.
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
        return toUtf8(text);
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
    // A cut through a surrogate pair gives two \u escapes in a row, which is valid JSON for the same character.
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
