import type { Clock } from "../env/clock.ts";
import type { Socket } from "../env/net/net.ts";
import { assert } from "../lib/assert.ts";
import { type Bytes, emptyBytes } from "../lib/bytes.ts";
import { type ByteWriter, DecodeError } from "../lib/codec.ts";
import type { Histogram } from "../lib/histogram.ts";
import { ByteLink, type Closing, endedByPeer, type LinkOptions, type LinkOwner } from "./byte-link.ts";
import { beginFrame, endFrame, type Frame, type FrameKind, FrameParser, frameKind } from "./frame.ts";
import type { Hello } from "./hello.ts";
import type { ClusterKey } from "./key-proof.ts";
import { LinkHealth } from "./link-health.ts";
import type { Reservation } from "./memory/reservation.ts";
import { methodName } from "./method.ts";
import {
  frameBodyBytesMax,
  frameHeaderBytes,
  helloBytesMax,
  largeFrameBytesMin,
  unaskedPongBytesMin,
} from "./wire-limits.ts";

/** The callbacks of a `Connection`. They are never called from inside a call that the owner makes to the connection. */
export interface ConnectionOwner<Context> {
  /**
   * Called for each received frame. The `frame` object is reused after this method returns. If the method throws a
   * DecodeError, the connection is closed. Decode the whole body before acting on it, so that an invalid frame has no
   * effect.
   */
  frame(connection: Connection<Context>, frame: Frame): void;
  /** Called when a large frame has partly arrived. Return true to discard the frame without buffering the rest of it. */
  refuseLarge?(connection: Connection<Context>, method: number, requestId: number): boolean;
  /** Called when the output backlog has drained, so that the owner may produce replies again. See `isBacklogged`. */
  hasRoomAgain?(connection: Connection<Context>): void;
  /** Called when a pong ends a silence. */
  answersAgain?(connection: Connection<Context>): void;
  /** Called with the first bytes, which may be those of another protocol. */
  began?(connection: Connection<Context>, bytes: Bytes): void;
  /** Called exactly once, when the connection has closed. No other callback follows for this connection. */
  closed(connection: Connection<Context>, closing: Closing): void;
}

/**
 * A connection that carries the frames of kvraft's own protocol, which nodes and clients speak. Its `ByteLink` queues and
 * sends the bytes. This class cuts received bytes into frames, counts requests and replies, and answers pings.
 * It tells its `health` what it sends and receives.
 */
export class Connection<Context = unknown> implements LinkOwner {
  /** Any data that the owner wants to keep with this connection. Undefined until the owner sets it. */
  context: Context | undefined = undefined;
  /** The peer's handshake message. Undefined until it arrives, and always undefined on an outgoing connection. */
  hello: Hello | undefined = undefined;
  owner: ConnectionOwner<Context>;
  readonly link: ByteLink;
  /** The socket's security properties: whether it is encrypted or in-process, and the peer's verified certificate. */
  readonly socket: Pick<Socket, "remote" | "isEncrypted" | "isInProcess" | "certificate">;
  /** The cluster key (a shared secret) with which the peer authenticated in the handshake. Undefined if it used none. */
  key: ClusterKey | undefined = undefined;

  readonly health: LinkHealth;
  /** An optional histogram in which the connection records the round-trip times of its pings. */
  roundTrips: Histogram | undefined = undefined;
  /** The oldest unanswered ping, kept to measure its round-trip time. Set only if the histogram `roundTrips` exists. */
  #timedPing: { readonly number: number; readonly atMs: number } | undefined = undefined;
  readonly #clock: Clock;
  readonly #parser = new FrameParser(helloBytesMax);
  #isEstablished = false;
  /** How many more incoming bytes to discard, because they belong to a frame that `refuseLarge` has rejected. */
  #skippedBytes = 0;
  /** The kind of the frame that is being written. */
  #kind: FrameKind = frameKind.message;
  /** How many frames have arrived. */
  #frameCount = 0;
  /**
   * The state of the input at the last call of `checkProgress`, which compares it with the current state to detect a peer
   * that sends too slowly. `frames` is the number of complete frames received. `bytes` is how much of the next frame had
   * arrived.
   */
  #checked = { bytes: 0, frames: 0 };

  constructor(clock: Clock, socket: Socket, owner: ConnectionOwner<Context>, options: LinkOptions) {
    this.#clock = clock;
    this.health = new LinkHealth(clock);
    this.owner = owner;
    this.socket = socket;
    this.link = new ByteLink(clock, socket, this, options);
  }

  /** `host:port` of the peer. */
  get remote(): string {
    return this.link.remote;
  }

  /** False once the connection has begun to close. From then on, `begin` returns undefined and input is discarded. */
  get isOpen(): boolean {
    return this.link.isOpen;
  }

  /** The number of output bytes that have not been written to the socket yet. */
  get queuedBytes(): number {
    return this.link.queuedBytes;
  }

  /** How many requests have arrived and have no reply yet. */
  get openRequests(): number {
    return this.link.openRequests;
  }

  /**
   * Returns true if the peer reads too slowly: even after a flush, at least `backlogBytesMax` bytes wait to be sent.
   * The caller should then produce no replies until the connection calls `ConnectionOwner.hasRoomAgain`.
   */
  isBacklogged(): boolean {
    return this.link.isBacklogged();
  }

  get memory(): Reservation {
    return this.link.memory;
  }

  /**
   * Starts an outgoing frame: append its body to the returned writer, then call `end`. Returns undefined if the connection
   * is closing or the output buffer is full. On the server side, a full buffer also terminates the connection.
   */
  begin(kind: FrameKind, method: number, requestId: number): ByteWriter | undefined {
    const output = this.link.begin();
    if (output === undefined) return undefined;
    this.#kind = kind;
    beginFrame(output, kind, method, requestId);
    return output;
  }

  /** Completes the frame. The next `flush` sends it, unless the connection is lost. */
  end(): void {
    const { writer, messageStart } = this.link;
    assert(messageStart >= 0, "a frame ends after it began");
    const length = writer.length - messageStart - frameHeaderBytes;
    assert(length <= frameBodyBytesMax, "the body of a frame is at most frameBodyBytesMax bytes long");
    endFrame(writer, messageStart);
    this.link.end(this.#kind === frameKind.reply);
    if (this.#kind === frameKind.request) this.health.requestQueued(length);
  }

  /** Whether the frame that is arriving would be complete only after `atMs`, if it keeps its rate. */
  arrivesAfter(atMs: number): boolean {
    return this.health.arrivesAfter(this.#parser.incomplete(unaskedPongBytesMin)?.missingBytes, atMs);
  }

  /** Queues a frame whose body is already encoded. Does nothing if the connection is closing. */
  queue(kind: FrameKind, method: number, body: Bytes, requestId = 0): void {
    const output = this.begin(kind, method, requestId);
    if (output === undefined) return;
    output.raw(body);
    this.end();
  }

  /** Discards the incomplete frame started by `begin`. */
  cancel(): void {
    this.link.cancel();
  }

  /** Writes all frames that are complete to the socket, in one call. */
  flush(): void {
    this.link.flush();
  }

  /**
   * Call when the handshake has succeeded. Enables pings, and raises the size limit of incoming frames to
   * `frameBodyBytesMax`.
   */
  establish(): void {
    this.#isEstablished = true;
    this.#parser.bodyBytesMax = frameBodyBytesMax;
  }

  /** Sends the queued output and closes the connection gracefully. See `ByteLink.close`. */
  close(text: string, cause: "closed" | "refused" = "closed"): void {
    if (!this.isOpen) return;
    // Send a `goodbye` frame, which tells the server that this side will read no more answers. Without it, the server would
    // keep the half-closed connection open until it has answered all requests.
    if (this.link.side === "dialled" && this.#isEstablished) this.#append(frameKind.goodbye, 0);
    this.link.close({ cause, text });
  }

  /** Drops the connection and its queue at once. See `ByteLink.terminate`. */
  terminate(closing: Closing): void {
    this.link.terminate(closing);
  }

  /**
   * Drops the connection when the peer sends a frame too slowly. The listener calls this at regular intervals. A frame that
   * was unfinished at the last call has to be complete now, or at least `bytesMin` bytes longer.
   */
  checkProgress(bytesMin: number): void {
    const { partialBytes: bytes } = this.#parser;
    const { bytes: before, frames } = this.#checked;
    this.#checked = { bytes, frames: this.#frameCount };
    const isSame = before > 0 && frames === this.#frameCount && !this.link.isInputWaiting;
    if (this.isOpen && isSame && bytes - before < bytesMin)
      this.link.terminate({ cause: "protocol", text: `a frame has stalled after ${bytes} bytes` });
  }

  // ---- Pings and pongs, which detect an unresponsive peer ----

  /**
   * Sends a ping to learn whether the peer is alive. Sends none in two cases:
   * - The peer has half-closed the connection, so it cannot answer.
   * - The socket's send buffer is full. No ping is needed then: if the buffer drains, the peer is alive.
   */
  ping(): void {
    if (!this.#isEstablished || this.link.isPeerEnded) return;
    const number = this.health.nextPing();
    if (this.roundTrips !== undefined) this.#timedPing ??= { number, atMs: this.#clock.monotonicMs() };
    this.#sendNow(frameKind.ping, number);
  }

  /** Sends a padded ping; see `LinkHealth.checkProbe`. */
  probe(): void {
    const { number, bytes } = this.health.nextProbe();
    this.queue(frameKind.ping, 0, new Uint8Array(bytes), number);
    this.flush();
  }

  #ponged(number: number): void {
    if (this.#timedPing !== undefined && number >= this.#timedPing.number) {
      this.roundTrips?.add(this.#clock.monotonicMs() - this.#timedPing.atMs);
      this.#timedPing = undefined;
    }
    this.link.heard();
    if (this.health.ponged(number)) this.owner.answersAgain?.(this);
  }

  #sendNow(kind: FrameKind, number: number): void {
    if (!this.isOpen || this.link.isBlocked) return;
    this.#append(kind, number);
    this.link.flush();
  }

  /** Queues a ping, pong or goodbye frame. These have no body, and bypass the size limit of the output buffer. */
  #append(kind: FrameKind, number: number): void {
    assert(this.link.messageStart < 0, "a frame without a body is written between frames");
    const { writer } = this.link;
    endFrame(writer, beginFrame(writer, kind, 0, number));
  }

  // ---- Callbacks that `ByteLink` calls when the socket receives data, drains or closes ----

  get heldBytes(): number {
    return this.#parser.heldBytes;
  }

  read(bytes: Bytes): Bytes {
    this.health.readBegan(this.#parser.partialBytes);
    if (this.#frameCount === 0 && this.#parser.partialBytes === 0) this.owner.began?.(this, bytes);
    if (!this.isOpen) return emptyBytes;
    if (this.#skippedBytes > 0) return this.#skip(bytes);
    const framesBefore = this.#frameCount;
    this.#parser.feed(bytes);
    try {
      if (!this.#readFrames()) return emptyBytes;
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.link.terminate({ cause: "protocol", text: error.message });
      return emptyBytes;
    }
    const { error, partialBytes } = this.#parser;
    if (error !== undefined) {
      this.link.terminate({ cause: "protocol", text: error });
      return emptyBytes;
    }
    if (this.health.readEnded(partialBytes, this.#frameCount > framesBefore)) this.link.heard();
    const pong = this.#isEstablished ? this.health.takePong() : undefined;
    if (pong !== undefined) this.#sendNow(frameKind.pong, pong);
    const large = this.#parser.incomplete(largeFrameBytesMin);
    if (large !== undefined && this.owner.refuseLarge?.(this, large.method, large.requestId) === true) {
      this.#skippedBytes = large.missingBytes;
      this.#parser.drop();
    }
    return this.#parser.takeUnread();
  }

  #skip(bytes: Bytes): Bytes {
    const count = Math.min(this.#skippedBytes, bytes.length);
    this.#skippedBytes -= count;
    return count === bytes.length ? emptyBytes : this.read(bytes.subarray(count));
  }

  /**
   * Handles the complete frames received so far. Stops early if `link.mayReadOn` returns false, for example because it is
   * another connection's turn to read. Returns false if handling a frame has closed the connection.
   */
  #readFrames(): boolean {
    let untilCheck = framesPerCheck;
    for (let frame = this.#parser.next(); frame !== undefined; frame = this.#parser.next()) {
      this.#handle(frame);
      if (!this.isOpen) return false;
      if (--untilCheck > 0) continue;
      untilCheck = framesPerCheck;
      if (!this.link.mayReadOn()) break;
    }
    return true;
  }

  #handle(frame: Frame): void {
    this.#frameCount++;
    const isHello = frame.kind === frameKind.hello || frame.kind === frameKind.helloReply;
    if (isHello && this.#isEstablished) throw new DecodeError("a hello arrived after the first one");
    if (frame.kind === frameKind.request) this.link.requestArrived();
    if (frame.kind === frameKind.reply) {
      this.link.heard();
      this.health.replied();
    }
    // A client that says goodbye reads no more replies. Close the connection, so that no work is wasted on any requests
    // that follow.
    if (frame.kind === frameKind.goodbye) return this.link.close(endedByPeer);
    if (this.#isEstablished && (frame.kind === frameKind.ping || frame.kind === frameKind.pong)) {
      if (frame.kind === frameKind.ping) this.health.pinged(frame.requestId, frame.limit > frame.offset);
      else this.#ponged(frame.requestId);
      return;
    }
    try {
      this.owner.frame(this, frame);
    } catch (error) {
      if (!(error instanceof DecodeError) || !this.#isEstablished) throw error;
      throw new DecodeError(`${methodName(frame.method)} cannot be read: ${error.message}`, { cause: error });
    }
  }

  hasRoomAgain(): void {
    this.owner.hasRoomAgain?.(this);
  }

  drained(): void {
    // A peer that seems unresponsive must answer a ping to count as alive again. No ping could be sent while
    // the send buffer was full. The buffer has room now, so send one.
    if (this.health.isSilent) this.ping();
  }

  ended(): void {
    const { partialBytes } = this.#parser;
    if (partialBytes === 0) return;
    const text = `the other side ended ${partialBytes} bytes into a frame`;
    this.link.terminate({ cause: "protocol", text });
  }

  closed(closing: Closing): void {
    this.#parser.drop();
    this.owner.closed(this, closing);
  }
}

/**
 * A connection handles this many frames, and then checks whether it may keep reading in this iteration of the event loop.
 */
const framesPerCheck = 16;
