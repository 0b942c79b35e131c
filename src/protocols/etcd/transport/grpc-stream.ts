import { gunzip } from "../../../env/gunzip.ts";
import { code, EtcdError, ownError } from "../../../etcd-format/errors.ts";
import { isPooled, releaseChunk } from "../../../etcd-format/wire/chunk-pool.ts";
import { decode, TooManyFields } from "../../../etcd-format/wire/decode.ts";
import type { Bytes } from "../../../lib/bytes.ts";
import { DecodeError } from "../../../lib/codec.ts";
import { messageOf } from "../../../lib/error.ts";
import type { Reservation } from "../../../rpc/memory/reservation.ts";
import type { ClientConnection } from "../../../service/caller.ts";
import type { ConnectionUse } from "../../http1/connection-table.ts";
import { errorCode } from "../../http2/frames.ts";
import type { RequestHeaders } from "../../http2/header-fields.ts";
import { encodeHeaders } from "../../http2/hpack.ts";
import type { Http2Stream, StreamHandler } from "../../http2/stream.ts";
import type { Calls } from "../calls.ts";
import type { Uploads } from "../input-budget.ts";
import type { ClientIdentity } from "../logins.ts";
import { type Metadata, metadataOf } from "../metadata.ts";
import { methodsByPath } from "../methods.ts";
import { Backlog, callBytesMax } from "../output-budget.ts";
import type { RunningCall, Transport } from "../running-call.ts";
import { MessageReader, prefixBytes, prefixOf } from "./message-reader.ts";
import { fieldsMaxOf, messageBytesMax, tooManyFields } from "./request-limits.ts";

/** The connection of a stream. */
export interface GrpcConnection extends ClientConnection {
  readonly calls: Calls;
  readonly client: ClientIdentity;
  use(use: ConnectionUse): string | undefined;
  readonly uploads: Uploads;
  /** The parent of the streams' memory reservations. Each stream releases its own when it closes, at the latest. */
  readonly streamMemory: Reservation;
  lacksMemory(): boolean;
  queue(bytes: number, isAnswer: boolean): void;
}

const responseHeaders = { ":status": 200, "content-type": "application/grpc" };
const responseBlock = encodeHeaders(responseHeaders);
/** Erlang's eetcd recognizes a success only with the empty message. */
const successBlock = encodeHeaders({ "grpc-status": code.ok, "grpc-message": "" });

/** One gRPC call on a stream of HTTP/2. */
export class GrpcStream implements StreamHandler, Transport {
  readonly source: GrpcConnection;
  readonly metadata: Metadata;
  /** Whether the call has a single response. */
  readonly isAnswer: boolean;
  readonly #stream: Http2Stream;
  readonly #encoding: string | undefined;
  readonly #call: RunningCall | undefined;
  readonly #input: MessageReader;
  readonly #backlog = new Backlog();
  /** The unsent parts from the pool, each with the value of `Backlog.sentBytes` at which it is free. */
  #pooled: { readonly part: Bytes; readonly end: number }[] | undefined;
  /** The memory reservation for a partly received request. Only a request that arrives in pieces needs one. */
  #inputMemory: Reservation | undefined;
  /** How much of the present response is not written yet. */
  #missingBytes = 0;
  #isThrottled = false;
  #isUpload = false;
  #hasAllInput = false;
  #isWaiting = false;
  #state: "new" | "responding" | "ended" = "new";

  constructor(connection: GrpcConnection, stream: Http2Stream, headers: RequestHeaders) {
    const path = headers.get(":path")!;
    const method = methodsByPath.get(path);
    this.source = connection;
    this.metadata = metadataOf(headers);
    this.isAnswer = method !== undefined && "answer" in method;
    this.#stream = stream;
    this.#encoding = headers.get("grpc-encoding");
    this.#input = new MessageReader(messageBytesMax(connection.calls.host.settings));
    if (method === undefined)
      this.end(new EtcdError(code.unimplemented, `unknown method ${path.slice(0, 200)}`));
    else this.#call = connection.calls.begin(method, this);
    // The client of a stream may wait for the headers before it sends.
    if (this.#call !== undefined && "open" in method!) this.#respond();
  }

  get memory(): Reservation {
    return this.source.streamMemory;
  }

  get client(): ClientIdentity {
    return this.source.client;
  }

  // ---- What the connection calls ----

  data(bytes: Bytes): void {
    if (this.#call?.isGone !== false) return;
    this.#input.push(bytes, this.source.calls.inputBudget.windowBytes);
    this.#deliver(this.#call);
  }

  ended(): void {
    this.#hasAllInput = true;
    if (this.#call !== undefined) this.#deliver(this.#call);
  }

  sent(bytes: number): void {
    this.#backlog.sentBytes += bytes;
    while (this.#pooled?.length && this.#pooled[0]!.end <= this.#backlog.sentBytes)
      releaseChunk(this.#pooled.shift()!.part);
    this.#queue(-bytes);
    this.resume();
  }

  closed(): void {
    this.#state = "ended";
    this.#call?.cancelled();
    if (this.#isUpload) this.source.uploads.remove(this.#stream);
    if (this.#backlog.bytes > 0) this.sent(this.#backlog.bytes);
  }

  resume(): void {
    if (!this.#isWaiting) return;
    this.#isWaiting = false;
    this.#call?.drained();
  }

  isStalled(): boolean {
    return (
      this.#call !== undefined &&
      this.#backlog.isStalled(this.source.calls.budget, "open" in this.#call.method)
    );
  }

  // ---- What the call calls ----

  isBacklogged(): boolean {
    const isBacklogged = this.#backlog.bytes > callBytesMax || this.source.lacksMemory();
    this.#isWaiting ||= isBacklogged;
    return isBacklogged;
  }

  /** Counts the memory once for all parts, because that costs more than sending a small one. */
  send(parts: readonly Bytes[], bytes: number): void {
    this.#queue(prefixBytes + bytes);
    this.#beginMessage(bytes);
    for (let at = 0; at < parts.length; at++) this.#append(parts[at]!);
  }

  begin(bytes: number): void {
    this.#missingBytes = bytes;
    this.#queue(prefixBytes);
    this.#beginMessage(bytes);
  }

  write(part: Bytes): void {
    this.#missingBytes -= part.length;
    this.#queue(part.length);
    this.#append(part);
  }

  end(error: EtcdError | undefined): void {
    if (error === undefined) this.#respond();
    const state = this.#state;
    this.#state = "ended";
    if (state === "ended") return;
    if (error === undefined) return this.#stream.end(successBlock);
    // A partly sent response cannot take an error, so reset the stream. Only reads fail this way, and clients retry this
    // code.
    if (this.#missingBytes > 0) return this.#stream.reset(errorCode.refusedStream);
    this.#stream.end(errorBlockOf(error, state === "new"));
  }

  use(use: ConnectionUse): string | undefined {
    return this.source.use(use);
  }

  throttle(isThrottled: boolean): void {
    if (isThrottled === this.#isThrottled) return;
    this.#isThrottled = isThrottled;
    if (isThrottled) this.#stream.pause();
    // A later iteration, so that a window full of tiny requests does not block the event loop.
    else this.#call!.clock.soon(() => this.#deliver(this.#call!));
  }

  #deliver(call: RunningCall): void {
    try {
      while (!this.#isThrottled && !call.isGone) {
        const message = this.#input.next();
        if (message === undefined) break;
        const bytes = this.#input.compression === 0 ? message : this.#decompress(call, message);
        call.received(decode(call.method.input, bytes, fieldsMaxOf(call.settings)), bytes.length);
      }
    } catch (error) {
      if (error instanceof TooManyFields) return call.fail(tooManyFields(call.method.input));
      if (!(error instanceof DecodeError)) return call.fail(error);
      return call.fail(new EtcdError(code.internal, `grpc: error unmarshalling request: ${error.message}`));
    }
    const { heldBytes } = this.#input;
    if (heldBytes > 0) this.#inputMemory ??= call.memory.reserve();
    this.#inputMemory?.resize(heldBytes);
    if (this.#isThrottled || call.isGone) return;
    if (!this.#hasAllInput) this.#askForMore();
    else if (heldBytes === 0) call.receivedAll();
    else call.fail(ownError(code.internal, "the request ends inside a message"));
  }

  #askForMore(): void {
    if (this.#isUpload) return;
    const bytes = this.#input.awaitedBytes;
    // Only single-response calls reserve memory for a large request. A streaming call could keep its reservation for ever.
    this.#isUpload = this.isAnswer && bytes > this.source.calls.inputBudget.windowBytes;
    if (!this.#isUpload) return this.#stream.resume();
    this.#stream.pause();
    this.source.uploads.add(this.#stream, bytes);
  }

  #decompress({ settings }: RunningCall, message: Bytes): Bytes {
    if (this.#encoding !== "gzip")
      throw ownError(
        code.unimplemented,
        "the message is compressed, but not with gzip; use gzip, or no compression",
      );
    const bytesMax = messageBytesMax(settings);
    try {
      const bytes = gunzip(message, bytesMax);
      if (bytes !== undefined) return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
    } catch (error) {
      throw new EtcdError(
        code.internal,
        `grpc: failed to decompress the received message: ${messageOf(error)}`,
      );
    }
    throw new EtcdError(
      code.resourceExhausted,
      `grpc: received message after decompression larger than max ${bytesMax}`,
    );
  }

  #respond(): void {
    if (this.#state !== "new") return;
    this.#state = "responding";
    this.#stream.respond(responseBlock);
  }

  #beginMessage(bytes: number): void {
    this.#respond();
    if (!this.metadata.sharesFrames) this.#stream.beginFrame();
    this.#stream.write(prefixOf(bytes));
  }

  /** The backlog must already count the part. */
  #append(part: Bytes): void {
    this.#stream.write(part);
    if (!isPooled(part)) return;
    this.#pooled ??= [];
    this.#pooled.push({ part, end: this.#backlog.sentBytes + this.#backlog.bytes });
  }

  #queue(bytes: number): void {
    this.#backlog.bytes += bytes;
    this.source.queue(bytes, this.isAnswer);
  }
}

/** HTTP/2 allows no space at either end of a value. */
function percentEncoded(text: string): string {
  return text
    .slice(0, 2000)
    .toWellFormed()
    .replace(/[^ -$&-~]+|^ | $/g, encodeURIComponent);
}

/** Returns the trailers of a call that fails. If they are its whole response, they include the headers. */
export function errorBlockOf(error: EtcdError, isWholeResponse: boolean): Bytes {
  const status = { "grpc-status": error.code, "grpc-message": percentEncoded(error.message) };
  return encodeHeaders(isWholeResponse ? { ...responseHeaders, ...status } : status);
}
