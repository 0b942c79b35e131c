import type { JsonValue } from "@bufbuild/protobuf";
import { makeRoomForShapes } from "../../../env/shapes.ts";
import { code, EtcdError, errors, ownError } from "../../../etcd-format/errors.ts";
import { decodeJson } from "../../../etcd-format/wire/json.ts";
import type { Message, MessageName } from "../../../etcd-format/wire/messages.ts";
import { type Bytes, emptyBytes, fromUtf8, toUtf8 } from "../../../lib/bytes.ts";
import { messageOf } from "../../../lib/error.ts";
import type { HttpResponse } from "../../http1/response.ts";
import type { GrpcMethod } from "../call.ts";
import type { Calls } from "../calls.ts";
import { metadataOf } from "../metadata.ts";
import { timeoutMsMax } from "../running-call.ts";
import { JsonTransport } from "./json-transport.ts";
import { errorResponse, type PlainRequest } from "./plain-request.ts";
import { fieldsMaxOf, messageBytesMax, tooManyFields } from "./request-limits.ts";

/** A body has at most this many requests. */
const requestsMax = 1024;
/** The largest request that needs no login is a name with a password. */
const publicBodyBytesMax = 16 * 1024;

/** Answers a call whose requests and responses are JSON. A stream has one response on each line. */
export async function answerJson(
  calls: Calls,
  method: GrpcMethod,
  request: PlainRequest,
): Promise<HttpResponse> {
  const { settings } = calls.host;
  const metadata = metadataOf({
    get: (name) =>
      request.header(`grpc-metadata-${name}`) ?? (name === "token" ? undefined : request.header(name)),
  });
  // Base64 makes the request a third larger.
  const bytesMax =
    method.isPublic && calls.isGuarded(request.client)
      ? publicBodyBytesMax
      : Math.ceil((messageBytesMax(settings) * 4) / 3);
  const body = calls.lacksLogin(method, request.client, metadata.token)
    ? emptyBytes
    : await request.readBody(bytesMax);
  makeRoomForShapes(body);
  let requests: Message<MessageName>[];
  try {
    requests = parse(fromUtf8(body), method.input, fieldsMaxOf(settings)).map((json) =>
      decodeJson(method.input, json),
    );
  } catch (error) {
    return errorResponse(new EtcdError(code.invalidArgument, messageOf(error).slice(0, 500)));
  }
  const { refusal } = calls.readiness;
  if (refusal !== undefined) {
    // The refusal may name the other site, and no login has been checked yet.
    const text = calls.isGuarded(request.client)
      ? 'this cluster takes no calls; "kvraft status" says why'
      : refusal;
    return errorResponse(ownError(code.unavailable, text));
  }
  if (!(await calls.readiness.wait(request.signal, timeoutMsMax))) return errorResponse(errors.timedOut);
  const transport = new JsonTransport(calls, method, request, metadata);
  const { call } = transport;
  for (const message of requests) call?.received(message, Math.floor((body.length * 0.75) / requests.length));
  call?.receivedAll();
  const first = await transport.next();
  if (first === undefined && transport.error !== undefined) return errorResponse(transport.error);
  const headers = { "Content-Type": "application/json", "Grpc-Metadata-Content-Type": "application/grpc" };
  if ("answer" in method && !transport.isInMessage) {
    await transport.next();
    return { status: 200, headers, body: first! };
  }
  const stream = async (write: (bytes: Bytes) => Promise<void>): Promise<void> => {
    for (let text = first; text !== undefined; text = await transport.next()) await write(text);
    const { error } = transport;
    if (error !== undefined)
      await write(toUtf8(`${JSON.stringify({ error: { code: error.code, message: error.message } })}\n`));
  };
  return { status: 200, headers, body: (write) => stream(write).finally(transport.close) };
}

/** Parses objects that follow each other. Lease ids have more digits than a number of JavaScript, so these stay text. */
function parse(text: string, name: MessageName, fieldsMax: number): JsonValue[] {
  const keepDigits = (_: string, value: unknown, context?: { readonly source: string }) =>
    typeof value === "number" && !Number.isSafeInteger(value) ? context!.source : value;
  const objects: JsonValue[] = [];
  let [depth, start, fields, isInString] = [0, 0, 0, false];
  for (let at = 0; at < text.length; at++) {
    const character = text[at];
    if (!isInString && (character === "," || character === "{" || character === "[") && ++fields > fieldsMax)
      throw tooManyFields(name);
    if (isInString && character === "\\") at++;
    else if (character === '"') isInString = !isInString;
    else if (!isInString && character === "{") depth++;
    else if (!isInString && character === "}" && --depth === 0) {
      if (objects.push(JSON.parse(text.slice(start, at + 1), keepDigits)) > requestsMax)
        throw new Error(`the body has more than ${requestsMax} requests`);
      start = at + 1;
    }
  }
  if (text.slice(start).trim() !== "") objects.push(JSON.parse(text.slice(start)));
  return objects.length === 0 ? [{}] : objects;
}
