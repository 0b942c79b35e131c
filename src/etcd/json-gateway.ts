import type { JsonValue } from "@bufbuild/protobuf";
import { type Bytes, fromUtf8, toUtf8 } from "../lib/bytes.ts";
import { messageOf } from "../lib/error.ts";
import { type HttpResponse, jsonResponse } from "../port/response.ts";
import { ClientGone } from "../port/socket-stream.ts";
import type { Source } from "../service/caller.ts";
import type { Method, Part } from "./call.ts";
import type { Calls } from "./calls.ts";
import { code, EtcdError } from "./errors.ts";
import type { Client } from "./logins.ts";
import type { Carrier, RunningCall } from "./running-call.ts";
import { tokenOf } from "./wire/grpc-stream.ts";
import { type Draft, decodeJson, encodeJson, type Message, type MessageName } from "./wire/messages.ts";
import { fieldsMaxOf, messageBytesMax, tooManyFields } from "./wire/request-limits.ts";

/** A request of HTTP/1.1 or HTTP/2. */
export interface PlainRequest {
  readonly method: string;
  readonly path: string;
  readonly query: string;
  readonly client: Client;
  /** Aborted when the client is gone. */
  readonly signal: AbortSignal;
  header(name: string): string | undefined;
  /** Rejects with an HttpError or with ClientGone. */
  readBody(bytesMax: number): Promise<Bytes>;
  /** Adds to the memory that the request holds. */
  hold(bytes: number): void;
}

/** The HTTP status for each code of gRPC. */
const httpStatuses = [200, 499, 500, 400, 504, 404, 409, 403, 429, 400, 409, 400, 501, 500, 503, 500, 401];
/** A body has at most this many requests. */
const requestsMax = 1024;

export function errorResponse({ code, message }: EtcdError): HttpResponse {
  // Clients for etcd 3.4 and 3.5 read the text from `error`.
  return jsonResponse({ error: message, code, message }, httpStatuses[code]);
}

/** Answers a call whose requests and responses are JSON. A stream has one response on each line. */
export async function answerJson(calls: Calls, method: Method, request: PlainRequest): Promise<HttpResponse> {
  const { settings } = calls.host;
  // Base64 makes the request a third larger.
  const body = await request.readBody(Math.ceil((messageBytesMax(settings) * 4) / 3));
  let requests: Message<MessageName>[];
  try {
    requests = parse(fromUtf8(body), method.input, fieldsMaxOf(settings)).map((json) =>
      decodeJson(method.input, json),
    );
  } catch (error) {
    return errorResponse(new EtcdError(code.invalidArgument, messageOf(error).slice(0, 500)));
  }
  const carrier = new JsonCarrier(request, !("answer" in method));
  const call = calls.begin(method, carrier);
  carrier.connect(call);
  for (const message of requests) call?.received(message, Math.floor((body.length * 0.75) / requests.length));
  call?.receivedAll();
  const first = await carrier.next();
  if (first === undefined && carrier.error !== undefined) return errorResponse(carrier.error);
  const headers = { "Content-Type": "application/json" };
  if ("answer" in method) return { status: 200, headers, body: first! };
  const stream = async (write: (bytes: Bytes) => Promise<void>): Promise<void> => {
    for (let line = first; line !== undefined; line = await carrier.next()) await write(line);
    const { error } = carrier;
    if (error !== undefined)
      await write(toUtf8(`${JSON.stringify({ error: { code: error.code, message: error.message } })}\n`));
  };
  return { status: 200, headers, body: (write) => stream(write).finally(() => call?.cancelled()) };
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

class JsonCarrier implements Carrier, Source {
  readonly format = "json";
  readonly source = this;
  readonly client: Client;
  readonly remote: string;
  readonly token: string | undefined;
  readonly timeoutMs = undefined;
  readonly needsLeader: boolean;
  unsentBytes = 0;
  isOpen = true;
  error: EtcdError | undefined;
  readonly #request: PlainRequest;
  readonly #isStream: boolean;
  readonly #lines: Bytes[] = [];
  #call: RunningCall | undefined;
  #hasEnded = false;
  #wake: (() => void) | undefined;

  constructor(request: PlainRequest, isStream: boolean) {
    this.#request = request;
    this.#isStream = isStream;
    this.client = request.client;
    this.remote = request.client.remote;
    this.token = tokenOf(request.header("authorization"));
    this.needsLeader = request.header("grpc-metadata-hasleader") === "true";
  }

  connect(call: RunningCall | undefined): void {
    const { signal } = this.#request;
    const abort = (): void => call?.cancelled();
    this.#call = call;
    signal.addEventListener("abort", abort);
    const release = (): void => {
      signal.removeEventListener("abort", abort);
      this.isOpen = false;
      call?.db.left(this);
      // The call has ended, and its error follows in the same step.
      void Promise.resolve().then(() => this.#wake?.());
    };
    if (call === undefined) release();
    else call.atEnd(release);
    if (signal.aborted) abort();
  }

  /** Resolves with the next response, or with undefined after the last one. */
  async next(): Promise<Bytes | undefined> {
    while (this.#lines.length === 0 && this.isOpen)
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    const line = this.#lines.shift();
    if (line === undefined && !this.#hasEnded) throw new ClientGone();
    this.unsentBytes -= line?.length ?? 0;
    this.hold(-(line?.length ?? 0));
    this.#call?.drained();
    return line;
  }

  isBacklogged(): boolean {
    return false;
  }

  hold(bytes: number): void {
    this.#request.hold(bytes);
  }

  encode(name: MessageName, draft: Draft<MessageName>): Part {
    const content = Object.fromEntries(
      Object.entries(encodeJson(name, draft)).map(([field, value]) => [field, JSON.stringify(value)]),
    );
    return { content, bytes: Object.values(content).reduce((sum, { length }) => sum + length, 0) };
  }

  /** Each field of a part is JSON text. The lists of several parts are joined. */
  send(parts: readonly Part[]): void {
    const fields = new Map(
      Object.keys(parts.at(-1)!.content).map((field): [string, string[]] => [field, []]),
    );
    for (const { content } of parts)
      for (const [field, text] of Object.entries(content))
        fields
          .set(field, fields.get(field) ?? [])
          .get(field)!
          .push(text);
    const joined = (texts: string[]) =>
      texts.length === 1 ? texts[0] : `[${texts.map((list) => list.slice(1, -1)).join()}]`;
    const json = `{${Array.from(fields, ([field, texts]) => `"${field}":${joined(texts)}`).join()}}`;
    const line = toUtf8(this.#isStream ? `{"result":${json}}\n` : json);
    this.#lines.push(line);
    this.unsentBytes += line.length;
    this.hold(line.length);
    this.#wake?.();
  }

  end(error: EtcdError | undefined): void {
    this.#hasEnded = true;
    this.error = error;
  }

  throttle(): void {}
}
