import type { Clock } from "../../../env/clock.ts";
import type { Socket } from "../../../env/net/net.ts";
import { assert } from "../../../lib/assert.ts";
import type { Bytes } from "../../../lib/bytes.ts";
import { ByteWriter } from "../../../lib/codec.ts";
import type { Reservation } from "../../../rpc/memory/reservation.ts";
import { type ConnectionUse, useRanks } from "../../http1/connection-table.ts";
import { headBytesMax, outageMsMax, receiveMsMax } from "../../http1/http-limits.ts";
import type { Responder } from "../../http1/http-listener.ts";
import type { IterationBudget } from "../../http1/iteration-budget.ts";
import type { SocketStream } from "../../http1/socket-stream.ts";
import { errorCode } from "../../http2/frames.ts";
import { isGrpc, type RequestHeaders } from "../../http2/header-fields.ts";
import { Http2Session, type SessionHandler } from "../../http2/session.ts";
import type { Http2Stream, StreamHandler } from "../../http2/stream.ts";
import type { Calls } from "../calls.ts";
import { Uploads } from "../input-budget.ts";
import { type Consumer, tightConsumerBytes } from "../output-budget.ts";
import { type GrpcConnection, GrpcStream } from "./grpc-stream.ts";
import { type ExchangeOwner, Http2Exchange } from "./http2-exchange.ts";

const writeBytesMax = 256 * 1024;
/** A connection gets so many writes in one iteration of the event loop. */
const writesMax = 2;
/** Nothing is read from a client that has not taken this many bytes of acknowledgements. */
const controlBytesMax = 64 * 1024;
/** All connections build their writes here. */
const output = new ByteWriter();

/** Connects a socket, its HTTP/2 session and its calls. It counts their memory, and holds them back for a slow client. */
export class Http2Connection implements SessionHandler, GrpcConnection, ExchangeOwner, Consumer {
  readonly calls: Calls;
  readonly client: Socket;
  readonly clock: Clock;
  readonly remote: string;
  readonly session: Http2Session;
  readonly memory: Reservation;
  /** The unsent bytes, and the reservations of the streams. */
  readonly streamMemory: Reservation;
  isOpen = true;
  readonly #socket: SocketStream;
  readonly #responseOf: Responder;
  readonly #blockMemory: Reservation;
  /** How many open exchanges have each use. */
  readonly #exchangeUses: Record<ConnectionUse, number> = { idle: 0, request: 0, call: 0, stream: 0 };
  /** The highest use of a gRPC call since the connection was last idle. */
  #grpcUse: ConnectionUse = "idle";
  #closesAfterExchanges = false;
  /** Since when the connection has no stream, and a client that does not take the last bytes. */
  #unreadSinceMs: number | undefined;
  #uploads: Uploads | undefined;
  #unsentBytes = 0;
  /**
   * The unsent bytes of single-response calls. They are counted apart, so that an unread streaming call cannot block those
   * calls.
   */
  #answerBytes = 0;
  #isWaiting = false;
  #isFlushDue = false;

  constructor(calls: Calls, socket: SocketStream, responseOf: Responder) {
    this.calls = calls;
    this.clock = calls.host.env.clock;
    this.#responseOf = responseOf;
    this.#blockMemory = socket.memory.reserve();
    this.client = socket.socket;
    this.remote = socket.socket.remote;
    this.#socket = socket;
    this.memory = socket.memory;
    this.streamMemory = socket.memory.reserve();
    this.session = new Http2Session(this, calls.inputBudget.windowBytes, headBytesMax);
    socket.onSent = () => this.hasOutput();
    socket.onSweep = (nowMs) => this.#checkProgress(nowMs);
  }

  /** Whether a stream is open that ends by itself, unlike a watch of the HTTP API. */
  get hasShortStreams(): boolean {
    return this.session.streamCount > this.#exchangeUses.stream;
  }

  get uploads(): Uploads {
    this.#uploads ??= new Uploads(this.calls.inputBudget);
    return this.#uploads;
  }

  /** Feeds the session until the connection ends. May reject with ClientGone. */
  async run(turns: IterationBudget): Promise<void> {
    const { session, calls, clock } = this;
    const socket = this.#socket;
    const greetingMs = clock.monotonicMs() + receiveMsMax;
    const receive = (): unknown => socket.input.take(this.#receive(socket.input.view, clock.monotonicMs()));
    socket.onData = (bytes, nowMs) =>
      session.controlBytes < controlBytesMax && turns.mayRun() ? this.#receiveNow(bytes, nowMs) : 0;
    calls.budget.consumers.add(this);
    try {
      while (!session.isOver) {
        // After its greeting, a client may be silent for ever.
        if (socket.input.length === 0)
          await socket.more(session.isGreeted ? Number.POSITIVE_INFINITY : greetingMs);
        await turns.run(receive);
        this.#restIfDone();
        if (session.controlBytes < controlBytesMax) continue;
        await socket.sent(0);
        this.#write();
      }
    } finally {
      this.close();
      // The listener logs a failure here as a bug, and the server goes on.
      assert(this.streamMemory.bytes === 0, "the streams of a closed connection have released their memory");
    }
  }

  /** Feeds received bytes to the HTTP/2 session directly, outside of the loop in `run`. An error still ends `run`. */
  #receiveNow(bytes: Bytes, nowMs: number): number {
    try {
      const taken = this.#receive(bytes, nowMs);
      if (this.session.isOver) this.close();
      this.#restIfDone();
      return taken;
    } catch (error) {
      this.#socket.refuse(error as Error);
      return bytes.length;
    }
  }

  #receive(bytes: Bytes, nowMs: number): number {
    const taken = this.session.receive(bytes, nowMs);
    this.#blockMemory.resize(this.session.blockBytes);
    return taken;
  }

  /** At a stop, the watches of the HTTP API still send their last event. The listener limits that time. */
  closeAfterExchanges(): void {
    this.#closesAfterExchanges = true;
    if (this.#exchangeCount === 0) this.close();
  }

  /** Cancels all calls, and sends GOAWAY. The listener then closes the socket in order. */
  close(): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.session.close();
    // A client that has closed the connection would answer further bytes with a reset.
    if (!this.#socket.signal.aborted) this.#write();
    this.#socket.problem = this.session.problem;
    this.#socket.ended();
    this.calls.budget.leave(this);
    this.calls.host.services.member?.db.left(this);
  }

  opened(stream: Http2Stream, headers: RequestHeaders, headerBytes: number): StreamHandler | undefined {
    if (!isGrpc(headers)) {
      const exchange = new Http2Exchange(this, stream, headers, headerBytes);
      exchange.use("request");
      void exchange.run(this.#responseOf);
      return exchange;
    }
    this.use("request");
    if (this.calls.readiness.isReady) return new GrpcStream(this, stream, headers);
    // Refuse the stream while the member is not ready, as during a repair. gRPC retries a refused call elsewhere, even a
    // write.
    return void stream.reset(errorCode.refusedStream);
  }

  use(use: ConnectionUse): string | undefined {
    const problem = this.#socket.use(use);
    if (problem === undefined && useRanks[use] > useRanks[this.#grpcUse]) this.#grpcUse = use;
    return problem;
  }

  changeUse(before: ConnectionUse, use: ConnectionUse): string | undefined {
    const problem = use === "idle" ? undefined : this.#socket.use(use);
    if (problem !== undefined) return problem;
    const counts = this.#exchangeUses;
    if (before !== "idle") counts[before]--;
    if (use !== "idle") counts[use]++;
    // A client without a login could otherwise keep the place of a call, with one call and then an endless request.
    else if (counts[before] === 0 && useRanks[before] > useRanks[this.#grpcUse] && counts.stream === 0) {
      const left = counts.call > 0 ? "call" : "request";
      this.#socket.rest();
      this.#socket.use(useRanks[left] > useRanks[this.#grpcUse] ? left : this.#grpcUse);
    }
    return undefined;
  }

  sendWhole(write: () => void): void {
    if (this.#isFlushDue || this.session.streamCount > 1) return write();
    this.#isFlushDue = true;
    write();
    this.#flush();
  }

  bug(error: unknown): void {
    this.calls.bug(error);
  }

  hasOutput(): void {
    if (!this.#isFlushDue) this.clock.soon(this.#flush);
    this.#isFlushDue = true;
  }

  isBacklogged(): boolean {
    const hasTooMany = this.#answerBytes > this.calls.host.limits.clientOutputBytes;
    this.#isWaiting ||= hasTooMany;
    return hasTooMany || this.lacksMemory();
  }

  lacksMemory(): boolean {
    const lacksMemory = this.calls.budget.mustWait(this, this.#unsentBytes);
    this.#isWaiting ||= lacksMemory;
    return lacksMemory;
  }

  /** Counts bytes that were written to a stream. Negative when they are sent. */
  queue(bytes: number, isAnswer: boolean): void {
    this.#unsentBytes += bytes;
    if (isAnswer) this.#answerBytes += bytes;
    this.streamMemory.resize(this.#unsentBytes);
    this.calls.budget.add(bytes);
    if (bytes > 0 || !this.#isWaiting) return;
    const hasFewAnswers =
      isAnswer && fellTo(this.calls.host.limits.clientOutputBytes, this.#answerBytes, bytes);
    if (hasFewAnswers || fellTo(tightConsumerBytes, this.#unsentBytes, bytes)) this.resume();
  }

  resume(): void {
    this.#isWaiting = false;
    this.calls.host.services.member?.db.hasRoomAgain(this);
    for (const { handler } of this.session.streams) if (handler instanceof GrpcStream) handler.resume();
  }

  cutOffStalled(): void {
    const { budget } = this.calls;
    if (this.#unsentBytes === 0) return;
    for (const stream of this.session.streams) {
      const { handler } = stream;
      if (!(handler instanceof GrpcStream) || !handler.isStalled()) continue;
      // Close the whole connection, or its next answers would fill the memory again. A stalled watch is only reset: it
      // resumes without loss.
      if (handler.isAnswer && budget.isTight) return this.#socket.terminate({ text: budget.problem });
      stream.reset(errorCode.internal);
    }
  }

  readonly #flush = (): void => {
    for (let count = 0; count < writesMax && this.#canWrite; count++) this.#write();
    this.#isFlushDue = false;
    this.#restIfDone();
    if (this.#canWrite) this.hasOutput();
    else if (this.session.isOver || (this.#closesAfterExchanges && this.#exchangeCount === 0)) this.close();
  };

  get #exchangeCount(): number {
    const { request, call, stream } = this.#exchangeUses;
    return request + call + stream;
  }

  #checkProgress(nowMs: number): void {
    const { session } = this;
    if (this.#exchangeCount > 0)
      for (const { handler } of session.streams)
        if (handler instanceof Http2Exchange) handler.checkProgress(nowMs);
    const isUnread = session.streamCount === 0 && this.#socket.unsentBytes > 0;
    this.#unreadSinceMs = isUnread ? (this.#unreadSinceMs ?? nowMs) : undefined;
    if (nowMs - (this.#unreadSinceMs ?? nowMs) >= outageMsMax) this.#socket.terminate();
  }

  #restIfDone(): void {
    const { session } = this;
    if (session.streamCount > 0 || session.hasOutput || this.#socket.unsentBytes > 0) return;
    this.#grpcUse = "idle";
    this.#socket.rest();
  }

  get #canWrite(): boolean {
    return this.isOpen && this.session.hasOutput && this.#socket.unsentBytes === 0;
  }

  #write(): void {
    output.clear();
    this.session.produce(output, writeBytesMax);
    if (output.length > 0) this.#socket.writeNow(output.view());
  }
}

function fellTo(limit: number, bytes: number, change: number): boolean {
  return bytes <= limit && bytes - change > limit;
}
