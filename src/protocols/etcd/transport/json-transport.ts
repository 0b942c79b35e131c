import type { EtcdError } from "../../../etcd-format/errors.ts";
import { releaseChunk } from "../../../etcd-format/wire/chunk-pool.ts";
import { JsonParts } from "../../../etcd-format/wire/json-parts.ts";
import { type Bytes, emptyBytes, toUtf8 } from "../../../lib/bytes.ts";
import { Queue } from "../../../lib/queue.ts";
import type { Reservation } from "../../../rpc/memory/reservation.ts";
import type { ClientConnection } from "../../../service/caller.ts";
import type { ConnectionUse } from "../../http1/connection-table.ts";
import { ClientGone } from "../../http1/socket-stream.ts";
import type { GrpcMethod } from "../call.ts";
import type { Calls } from "../calls.ts";
import type { ClientIdentity } from "../logins.ts";
import type { Metadata } from "../metadata.ts";
import { Backlog, type Consumer, callBytesMax } from "../output-budget.ts";
import type { RunningCall, Transport } from "../running-call.ts";
import type { PlainRequest } from "./plain-request.ts";

/** A single answer is translated in pieces of about this many characters, one in an iteration of the event loop. */
const pieceLength = 256 * 1024;

/** Carries a call of the gateway. It translates each part of a response to JSON when the client has room for it. */
export class JsonTransport implements Transport, ClientConnection, Consumer {
  readonly source = this;
  readonly client: ClientIdentity;
  readonly remote: string;
  readonly metadata: Metadata;
  readonly memory: Reservation;
  /** Undefined if the call was refused. */
  readonly call: RunningCall | undefined;
  isOpen = true;
  /** Whether `next` has returned only the start of a response. */
  isInMessage = false;
  error: EtcdError | undefined;
  readonly #calls: Calls;
  readonly #method: GrpcMethod;
  readonly #request: PlainRequest;
  readonly #backlog = new Backlog();
  readonly #parts = new Queue<{ readonly bytes: Bytes; readonly isLast: boolean }>();
  #missingBytes = 0;
  readonly #json: JsonParts;
  #hasEnded = false;
  #wake: (() => void) | undefined;

  constructor(calls: Calls, method: GrpcMethod, request: PlainRequest, metadata: Metadata) {
    this.#calls = calls;
    this.#method = method;
    this.#json = new JsonParts(method.output);
    this.#request = request;
    this.client = request.client;
    this.remote = request.client.remote;
    this.metadata = metadata;
    this.memory = request.reserveForCall();
    this.call = calls.begin(method, this);
    calls.budget.consumers.add(this);
    request.signal.addEventListener("abort", this.close);
    if (request.signal.aborted) this.close();
  }

  /** Resolves with more text, or with undefined after the last. Rejects with ClientGone if the text cannot be completed. */
  async next(): Promise<Bytes | undefined> {
    if (this.isInMessage) await new Promise<void>((resume) => this.#calls.host.env.clock.soon(resume));
    while (this.#parts.length === 0 && this.isOpen && !this.#hasEnded)
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    if (this.#parts.length === 0) {
      const isComplete = this.isOpen && !this.isInMessage;
      this.close();
      if (isComplete) return undefined;
      throw new ClientGone();
    }
    // Some clients take each chunk of a stream for one response.
    const lengthMax = "answer" in this.#method ? pieceLength : Number.POSITIVE_INFINITY;
    let text = this.#translate();
    while (this.isInMessage && this.#parts.length > 0 && text.length < lengthMax) text += this.#translate();
    this.resume();
    return toUtf8(text);
  }

  readonly close = (): void => {
    this.isOpen = false;
    this.#request.signal.removeEventListener("abort", this.close);
    this.call?.cancelled();
    this.call?.db.left(this);
    this.#calls.budget.leave(this);
    this.#parts.clear();
    this.memory.release();
    if (this.#backlog.bytes > 0) this.#queue(-this.#backlog.bytes);
    this.#wake?.();
  };

  isBacklogged(): boolean {
    return this.#backlog.bytes > callBytesMax || this.#calls.budget.mustWait(this, this.#backlog.bytes);
  }

  resume(): void {
    this.call?.db.hasRoomAgain(this);
    this.call?.drained();
  }

  cutOffStalled(): void {
    if (this.#backlog.isStalled(this.#calls.budget, "open" in this.#method)) this.close();
  }

  /**
   * Marks the connection as in use. A keep-alive counts as a short call here, because the gateway already has all its
   * requests.
   */
  use(use: ConnectionUse): string | undefined {
    return this.#request.use(this.#method.input === "LeaseKeepAliveRequest" ? "call" : use);
  }

  send(parts: readonly Bytes[], bytes: number): void {
    this.begin(bytes);
    for (const part of parts) if (this.isOpen && part.length > 0) this.write(part);
  }

  begin(bytes: number): void {
    this.#missingBytes = bytes;
    if (bytes === 0) this.write(emptyBytes);
  }

  write(bytes: Bytes): void {
    this.#missingBytes -= bytes.length;
    this.#parts.push({ bytes, isLast: this.#missingBytes === 0 });
    this.#queue(bytes.length);
    this.#wake?.();
  }

  end(error: EtcdError | undefined): void {
    this.#hasEnded = true;
    this.error = error;
    this.#wake?.();
  }

  throttle(): void {}

  #queue(bytes: number): void {
    this.#backlog.bytes += bytes;
    this.#calls.budget.add(bytes);
    this.memory.resize(this.#backlog.bytes);
  }

  /** Takes one part. */
  #translate(): string {
    const { bytes, isLast } = this.#parts.shift();
    const [start, end] = "answer" in this.#method ? ["{", "}"] : ['{"result":{', "}}\n"];
    const text = (this.isInMessage ? "" : start) + this.#json.translate(bytes, isLast) + (isLast ? end : "");
    this.isInMessage = !isLast;
    this.#backlog.sentBytes += bytes.length;
    this.#queue(-bytes.length);
    releaseChunk(bytes);
    return text;
  }
}
