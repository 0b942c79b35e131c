import type { HeaderBlock, Http2Stream, StreamHandler } from "../../env/net/http2.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { messageOf } from "../../lib/error.ts";
import { ByteQueue } from "../../port/byte-queue.ts";
import type { Source } from "../../service/caller.ts";
import type { Method, Part } from "../call.ts";
import type { Calls } from "../calls.ts";
import { code, EtcdError, ownError } from "../errors.ts";
import type { Client } from "../logins.ts";
import { methodsByPath } from "../methods.ts";
import type { Carrier, RunningCall } from "../running-call.ts";
import { type Draft, decode, encode, hasMoreFields, type MessageName } from "./messages.ts";
import { fieldsMaxOf, messageBytesMax, tooManyFields } from "./request-limits.ts";

/** The connection of a stream. */
export interface GrpcConnection extends Source {
  readonly calls: Calls;
  readonly client: Client;
  /** Counts bytes that were written to a stream and have not passed its flow control. Negative when they have. */
  queue(bytes: number): void;
  /** Whether the socket has not taken much of what has passed the flow control. */
  readonly isCongested: boolean;
  closed(stream: GrpcStream): void;
}

/** Each message has a flag for compression and a length before it. */
const prefixBytes = 5;
/** The parts of a larger message are not copied into one buffer. */
const joinedBytesMax = 64 * 1024;
const responseHeaders: HeaderBlock = { ":status": 200, "content-type": "application/grpc" };
const success: HeaderBlock = { "grpc-status": "0" };
const timeoutUnitsMs: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
};

/** One gRPC call on a stream of HTTP/2. */
export class GrpcStream implements StreamHandler, Carrier {
  readonly format = "protobuf";
  readonly source: GrpcConnection;
  readonly token: string | undefined;
  readonly timeoutMs: number | undefined;
  readonly needsLeader: boolean;
  readonly #stream: Http2Stream;
  readonly #method: Method | undefined;
  readonly #call: RunningCall | undefined;
  /** The start of a message whose rest has not arrived. */
  #input: ByteQueue | undefined;
  #inputBytes = 0;
  #queuedBytes = 0;
  #last: Bytes | undefined;
  #state: "new" | "responding" | "ended" = "new";

  constructor(connection: GrpcConnection, stream: Http2Stream, headers: HeaderBlock) {
    this.source = connection;
    this.#stream = stream;
    this.token = tokenOf(headers["token"] ?? headers["authorization"]);
    this.timeoutMs = timeoutOf(headers["grpc-timeout"]);
    this.needsLeader = headers["hasleader"] === "true";
    const path = String(headers[":path"]);
    this.#method = methodsByPath.get(path);
    if (this.#method === undefined)
      this.end(new EtcdError(code.unimplemented, `unknown method ${path.slice(0, 200)}`));
    else this.#call = connection.calls.begin(this.#method, this);
    // The client of a stream may wait for the headers before it sends.
    if (this.#call !== undefined && "open" in this.#method!) this.#respond();
  }

  get client(): Client {
    return this.source.client;
  }

  get unsentBytes(): number {
    return this.source.isCongested ? Number.POSITIVE_INFINITY : this.#queuedBytes;
  }

  data(bytes: Bytes): void {
    const call = this.#call;
    if (call === undefined || this.#state === "ended") return;
    this.#input?.push(bytes);
    const input = this.#input?.view ?? bytes;
    let at = 0;
    try {
      while (input.length - at >= prefixBytes) {
        const end = at + prefixBytes + this.#lengthAt(input, at);
        if (end > input.length) break;
        call.received(this.#decode(input.subarray(at + prefixBytes, end)), end - at - prefixBytes);
        at = end;
      }
    } catch (error) {
      return call.fail(error);
    }
    // The decoded messages are views of the input, so its rest moves to a new queue.
    if (at > 0 || this.#input === undefined) {
      this.#input = at === input.length ? undefined : new ByteQueue();
      this.#input?.push(input.slice(at));
    }
    const heldBytes = this.#input?.heldBytes ?? 0;
    if (heldBytes !== this.#inputBytes) call.hold(heldBytes - this.#inputBytes);
    this.#inputBytes = heldBytes;
  }

  ended(): void {
    if (this.#input === undefined) this.#call?.receivedAll();
    else this.#call?.fail(ownError(code.internal, "the request ends inside a message"));
  }

  sent(bytes: number): void {
    if (this.#queuedBytes === 0) return;
    this.#queue(-bytes);
    this.drained();
  }

  drained(): void {
    this.#call?.drained();
  }

  closed(): void {
    this.#state = "ended";
    this.#queue(-this.#queuedBytes);
    this.#call?.cancelled();
    this.source.closed(this);
  }

  /** Ends the call if it waits for something other than its single answer. */
  interrupt(error: EtcdError): void {
    if (this.#method?.kind === undefined) this.#call?.fail(error);
  }

  encode(name: MessageName, draft: Draft<MessageName>): Part {
    const content = encode(name, draft);
    return { content, bytes: content.length };
  }

  /** Encoded messages that follow each other are one message, whose lists have the items of all. */
  send(parts: readonly Part[], isLast: boolean): void {
    if (this.#state === "ended") return;
    let length = 0;
    for (const { bytes } of parts) length += bytes;
    this.#respond();
    this.#queue(prefixBytes + length);
    const pieces = [prefixOf(length), ...parts.map(({ content }) => content as Bytes)];
    const written = length > joinedBytesMax ? pieces : [Buffer.concat(pieces)];
    if (isLast) this.#last = written.pop();
    for (const piece of written) this.#stream.write(piece);
  }

  end(error: EtcdError | undefined): void {
    const [state, last] = [this.#state, this.#last];
    this.#state = "ended";
    this.#last = this.#input = undefined;
    const trailers =
      error === undefined
        ? success
        : { "grpc-status": `${error.code}`, "grpc-message": percentEncoded(error.message) };
    if (state === "new") this.#stream.respond({ ...responseHeaders, ...trailers }, true);
    else if (state === "responding") this.#stream.end(last, trailers);
  }

  throttle(isThrottled: boolean): void {
    if (isThrottled) this.#stream.pause();
    else this.#stream.resume();
  }

  #respond(): void {
    if (this.#state !== "new") return;
    this.#state = "responding";
    this.#stream.respond(responseHeaders, false);
  }

  #queue(bytes: number): void {
    this.#queuedBytes += bytes;
    this.source.queue(bytes);
  }

  #lengthAt(input: Bytes, at: number): number {
    if (input[at] !== 0)
      throw ownError(
        code.unimplemented,
        "compressed messages are not supported; turn off the client's compression",
      );
    const length =
      input[at + 1]! * 0x100_0000 + ((input[at + 2]! << 16) | (input[at + 3]! << 8) | input[at + 4]!);
    const lengthMax = messageBytesMax(this.source.calls.host.settings);
    if (length <= lengthMax) return length;
    throw new EtcdError(
      code.resourceExhausted,
      `grpc: received message larger than max (${length} vs. ${lengthMax})`,
    );
  }

  #decode(bytes: Bytes): ReturnType<typeof decode<MessageName>> {
    const { input } = this.#method!;
    try {
      if (!hasMoreFields(input, bytes, fieldsMaxOf(this.source.calls.host.settings)))
        return decode(input, new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length));
    } catch (error) {
      throw new EtcdError(code.internal, `grpc: error unmarshalling request: ${messageOf(error)}`);
    }
    throw tooManyFields(input);
  }
}

function prefixOf(length: number): Bytes {
  return Uint8Array.of(0, length >>> 24, length >>> 16, length >>> 8, length);
}

export function tokenOf(header: HeaderBlock[string]): string | undefined {
  return typeof header !== "string" || header === "" ? undefined : header.replace(/^Bearer /, "");
}

function timeoutOf(header: HeaderBlock[string]): number | undefined {
  if (typeof header !== "string") return undefined;
  const ms = Number(header.slice(0, -1)) * timeoutUnitsMs[header.at(-1)!]!;
  return ms >= 0 ? Math.max(1, ms) : undefined;
}

function percentEncoded(text: string): string {
  return text
    .slice(0, 2000)
    .toWellFormed()
    .replace(/[^ -$&-~]+/g, encodeURIComponent);
}
