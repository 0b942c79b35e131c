import type { Timer } from "../../env/clock.ts";
import {
  type HeaderBlock,
  type Http2Session,
  type Http2Stream,
  type StreamHandler,
  serveHttp2,
} from "../../env/net/http2.ts";
import { receiveMsMax } from "../../port/http-limits.ts";
import { ClientGone, type SocketStream } from "../../port/socket-stream.ts";
import type { TurnBudget } from "../../port/turn-budget.ts";
import type { Calls } from "../calls.ts";
import { errors } from "../errors.ts";
import type { Client } from "../logins.ts";
import { type GrpcConnection, GrpcStream } from "./grpc-stream.ts";
import { PlainStream } from "./plain-stream.ts";

/** node:http2 gets at most this many bytes at once, so that a flood of tiny frames cannot block the event loop. */
const pieceBytes = 8 * 1024;
/** Kubernetes has one stream for each watch, and thousands of them on one connection. */
const streamsMax = 16_384;
/** Nothing more is read from a connection, and its streams wait, while its socket has not taken this many bytes. */
const congestedBytes = 1024 * 1024;

/** One connection that speaks HTTP/2. It counts the memory of its streams, and holds them back when the client is slow. */
export class Http2Connection implements GrpcConnection {
  readonly calls: Calls;
  readonly client: Client;
  readonly remote: string;
  isOpen = true;
  readonly #socket: SocketStream;
  readonly #session: Http2Session;
  /** Closes the connection unless its client greets in time. After that, a client may be silent for ever. */
  readonly #greeting: Timer;
  readonly #streams = new Set<GrpcStream>();
  #heldBytes = 0;
  #queuedBytes = 0;
  #wasCongested = false;
  #wasBacklogged = false;

  constructor(calls: Calls, socket: SocketStream) {
    this.calls = calls;
    this.client = socket.socket;
    this.remote = socket.socket.remote;
    this.#socket = socket;
    socket.onSent = () => this.#sent();
    this.#greeting = calls.host.env.clock.after(receiveMsMax, () => socket.terminate());
    this.#session = serveHttp2(
      {
        write: (bytes) => this.#ignoreGone(() => socket.write(bytes)),
        greeted: () => this.#greeting.cancel(),
        opened: (stream, headers) => this.#opened(stream, headers),
        ended: (problem) => {
          socket.drain();
          socket.terminate(problem === undefined ? undefined : { text: problem });
        },
      },
      streamsMax,
    );
  }

  /** Feeds the session until the connection ends. Always rejects, normally with ClientGone. */
  async run(turns: TurnBudget): Promise<never> {
    const socket = this.#socket;
    try {
      for (;;) {
        if (socket.input.length === 0) await socket.more(Number.POSITIVE_INFINITY);
        await turns.run(() => this.isOpen && this.#session.receive(socket.input.take(pieceBytes)));
        if (this.isCongested) await socket.sent(congestedBytes);
      }
    } finally {
      this.isOpen = false;
      this.#greeting.cancel();
      this.#session.destroy();
      for (const stream of this.#streams) stream.closed();
      this.calls.host.gateway.member?.db.left(this);
    }
  }

  /** Sends the client to another member, because this one stops. */
  goAway(): void {
    this.#session.goAway();
    for (const stream of this.#streams) stream.interrupt(errors.stopped);
  }

  get isCongested(): boolean {
    const isCongested = this.#socket.unsentBytes > congestedBytes;
    this.#wasCongested ||= isCongested;
    return isCongested;
  }

  isBacklogged(): boolean {
    const isBacklogged = this.isCongested || this.#queuedBytes > this.calls.host.limits.clientOutputBytes;
    this.#wasBacklogged ||= isBacklogged;
    return isBacklogged;
  }

  hold(bytes: number): void {
    this.#heldBytes += bytes;
    this.#socket.count(this.#heldBytes);
  }

  queue(bytes: number): void {
    this.#queuedBytes += bytes;
    this.hold(bytes);
    if (bytes < 0) this.#resumeReads();
  }

  closed(stream: GrpcStream): void {
    this.#streams.delete(stream);
  }

  #opened(stream: Http2Stream, headers: HeaderBlock): StreamHandler {
    if (!String(headers["content-type"]).startsWith("application/grpc"))
      return new PlainStream(this, stream, headers);
    const grpc = new GrpcStream(this, stream, headers);
    this.#streams.add(grpc);
    return grpc;
  }

  #sent(): void {
    this.#resumeReads();
    if (!this.#wasCongested || this.isCongested) return;
    this.#wasCongested = false;
    for (const stream of this.#streams) stream.drained();
  }

  #resumeReads(): void {
    if (!this.#wasBacklogged || this.isBacklogged()) return;
    this.#wasBacklogged = false;
    this.calls.host.gateway.member?.db.hasRoomAgain(this);
  }

  #ignoreGone(write: () => void): void {
    try {
      write();
    } catch (error) {
      if (!(error instanceof ClientGone)) throw error;
    }
  }
}
