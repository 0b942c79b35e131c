import type { Socket, SocketHandler } from "../../../src/env/net/net.ts";
import { type Bytes, emptyBytes } from "../../../src/lib/bytes.ts";
import {
  dataRetransmissionMs,
  dialRetransmissionMs,
  retransmissionMs,
} from "../../support/simulated/retransmission.ts";
import { FrameSorter } from "./frame-sorter.ts";
import type { SimProcess } from "./sim-process.ts";
import { between, type Sky } from "./sky.ts";
import type { SimEvent } from "./timeline.ts";

/** A machine, as the network sees it. */
export interface NetMachine {
  readonly name: string;
  /** Without power, a machine answers nothing, not even that no process listens. */
  isDown: boolean;
}

/**
 * The state of a link. With `hold`, all frames arrive after the healing. With `drop`, the frames that were sent before
 * the healing never arrive. `silent` works on packets, as when a network drops every packet of TCP: neither side learns
 * of it, written bytes fill the buffer of the sender, and they arrive late.
 */
export type LinkMode = "open" | "hold" | "drop" | "silent";

/** Faults that let some packets of a link pass. */
export interface LinkFlaws {
  /** A larger write is lost until the healing, as with a wrong MTU. TCP holds all later bytes of its connection back. */
  readonly packetBytesMax?: number;
  /** Each connection delivers at most `bytes` in `everyMs`, in one burst, as TCP does behind a policer. */
  readonly burst?: { readonly bytes: number; readonly everyMs: number };
  /** A firewall drops the dials in this direction, and lets established connections pass. */
  readonly dropsDials?: boolean;
}

/** The way from one machine to another, in one direction. */
export class Link {
  readonly from: NetMachine;
  readonly to: NetMachine;
  clogMs = 0;
  /** How many times a fault has delayed or removed something on this link. */
  hindered = 0;
  #mode: LinkMode = "open";
  #flaws: LinkFlaws = {};
  /** Everything that was sent before this moment was on its way during a cut, and is lost. */
  #droppedUntil = 0;
  #waiting: (() => void)[] = [];
  readonly #sky: Sky;

  constructor(sky: Sky, from: NetMachine, to: NetMachine) {
    this.#sky = sky;
    this.from = from;
    this.to = to;
  }

  get mode(): LinkMode {
    return this.#mode;
  }

  /** Wakes the waiting callers in order. They look at the present state. */
  set mode(mode: LinkMode) {
    if (this.#mode === mode) return;
    if (this.#mode === "drop") this.#droppedUntil = this.#sky.timeline.stamp();
    this.#mode = mode;
    for (const wake of this.#waiting.splice(0)) wake();
  }

  get flaws(): LinkFlaws {
    return this.#flaws;
  }

  set flaws(flaws: LinkFlaws) {
    const hadHole = this.#flaws.packetBytesMax !== undefined;
    this.#flaws = flaws;
    if (hadHole) for (const wake of this.#waiting.splice(0)) wake();
  }

  /** Whether this link silently drops a write of so many bytes. */
  loses(bytes: number): boolean {
    return this.#mode === "silent" || bytes > (this.#flaws.packetBytesMax ?? Infinity);
  }

  /** Calls `wake` once when the link changes. */
  wait(wake: () => void): void {
    this.#waiting.push(wake);
  }

  /** Whether a cut removes what was sent at this stamp of the timeline. */
  takes(stamp: number): boolean {
    const isTaken = this.#mode === "drop" || stamp < this.#droppedUntil;
    if (isTaken) this.hindered++;
    return isTaken;
  }

  arrivalMs(sentMs: number): number {
    if (this.clogMs > 0) this.hindered++;
    return sentMs + this.#sky.latencyMs() + this.clogMs;
  }
}

/** The side that dials, until the connection is open. */
export interface Dialler {
  /** Returns undefined when the dial was cancelled. */
  opened(socket: Socket): SocketHandler | undefined;
  failed(reason: string): void;
}

/** One side of a connection. It never calls its handler from inside a call to itself. */
export class SimSocket implements Socket {
  readonly remote: string;
  readonly process: SimProcess;
  /** The direction in which this side sends. */
  readonly out: Direction;
  /** The other side. It is the socket itself until `join`. */
  peer: SimSocket = this;
  handler: SocketHandler | undefined = undefined;
  /** Set until the answer to the dial arrives. */
  dialler: Dialler | undefined = undefined;
  hasDialled = false;
  /** The side was terminated or closed, or its process died. Its handler gets only `closed` from now on. */
  isGone = false;
  /** The other side has ended its direction, and this news has arrived. */
  isPeerEnded = false;
  #isShut = false;
  #mustDrain = false;
  readonly #sky: Sky;

  constructor(sky: Sky, process: SimProcess, link: Link, remote: string) {
    this.#sky = sky;
    this.process = process;
    this.remote = remote;
    this.out = new Direction(sky, link, this);
  }

  join(peer: SimSocket): void {
    this.peer = peer;
    peer.peer = this;
  }

  write(memory: Bytes, from = 0, to = memory.length): number {
    if (this.isGone || this.#isShut) return -1;
    const length = to - from;
    const { weather, chop } = this.#sky;
    let count = Math.min(length, capacityBytes - this.out.inFlightBytes);
    if (weather.isChopped && count > 0 && chop.chance(1, 4)) count = chop.int(0, count);
    if (count > 0) this.out.push("data", memory.slice(from, from + count), this.process.nowMs);
    if (count < length) {
      this.#mustDrain = true;
      if (this.out.inFlightBytes === 0) this.roomAgain(this.process.nowMs);
    }
    return count;
  }

  shutdown(): void {
    if (this.isGone || this.#isShut) return;
    this.#isShut = true;
    this.out.push("end", emptyBytes, this.process.nowMs);
    if (this.isPeerEnded) this.tellClosed(closedText);
  }

  terminate(): void {
    if (this.isGone) return;
    this.out.push("reset", emptyBytes, this.process.nowMs);
    this.tellClosed(closedText);
  }

  /** Some bytes have arrived at `atMs`. The sender learns this one latency later. */
  roomAgain(atMs: number): void {
    if (!this.#mustDrain || this.isGone) return;
    this.#mustDrain = false;
    this.#sky.timeline.at(atMs + this.#sky.weather.latencyMsMin, this.process, () => {
      if (!this.isGone && !this.#isShut) this.handler?.drain();
    });
  }

  /** The answer to the dial has arrived. Runs in the process that dials. */
  open(): void {
    const { dialler } = this;
    this.dialler = undefined;
    this.handler = dialler?.opened(this);
    if (this.handler !== undefined) return;
    this.isGone = true;
    this.out.push("reset", emptyBytes, this.process.nowMs);
  }

  /** The end of the other side has arrived. Runs in the process of this side. */
  peerEnded(): void {
    this.isPeerEnded = true;
    if (this.#isShut) {
      this.isGone = true;
      this.handler?.closed(closedText);
    } else this.handler?.ended();
  }

  /** The connection is reset. This side learns it in a turn of its own. */
  reset(): void {
    if (this.isGone) return;
    this.#sky.counts.resets++;
    this.tellClosed(resetText);
  }

  /** The connection is gone. The handler learns it later. */
  tellClosed(reason: string): void {
    this.isGone = true;
    this.#sky.timeline.at(this.process.nowMs, this.process, () => {
      this.handler?.closed(reason);
      this.dialler?.failed(reason);
    });
  }

  /** The process died, so nothing is reported to it. Bytes that it would have sent after its death were never sent. */
  died(how: "reset" | "silent"): void {
    this.isGone = true;
    this.out.cutShort(how);
    if (how === "reset") this.out.push("reset", emptyBytes, this.#sky.timeline.nowMs);
    this.peer.out.reschedule();
  }
}

interface Item {
  readonly kind: "open" | "data" | "end" | "reset";
  readonly bytes: Bytes;
  readonly sentMs: number;
  readonly arriveMs: number;
  readonly stamp: number;
}

/**
 * One direction of a connection: a queue in the order of sending. Bytes are delivered in this order, except for frames
 * that the weather removes or delays. A late frame is delivered between two other frames, never inside one.
 */
export class Direction {
  /** Bytes that were written and that the other system has not acknowledged. */
  inFlightBytes = 0;
  /** Whether all packets of this connection are dropped, for ever. */
  isForgotten = false;
  readonly #sky: Sky;
  readonly link: Link;
  readonly #sender: SimSocket;
  readonly #queue: Item[] = [];
  #lastArriveMs = 0;
  #event: SimEvent | undefined = undefined;
  #isWaiting = false;
  /** When the first of the bytes was sent that a silence has taken, or that have arrived without an acknowledgement. */
  #unackedSinceMs: number | undefined = undefined;
  /** Bytes that have arrived while no acknowledgement came back. */
  #unackedBytes = 0;
  /** After a silence: the moment when the system sends the lost bytes again. */
  #againMs = 0;
  /** On a throttled link: when the next burst begins, and how many bytes the present one has left. */
  readonly #burst = { endMs: 0, bytes: 0 };
  readonly #frames: FrameSorter;
  /** Bytes that have arrived in order, and are held back to be delivered as a separate piece. */
  #rest: Bytes = emptyBytes;
  /** Late frames that wait for a gap between two frames, or for a healing. */
  #due: Bytes[] = [];

  constructor(sky: Sky, link: Link, sender: SimSocket) {
    this.#sky = sky;
    this.link = link;
    this.#sender = sender;
    this.#frames = new FrameSorter(sky, (frame, lateMs) =>
      sky.timeline.after(lateMs, sender.peer.process, () => this.#arriveLate(frame)),
    );
  }

  /** Whether nothing is on its way. */
  get isIdle(): boolean {
    return this.#queue.length === 0;
  }

  /** The caller must not change the bytes any more. */
  push(kind: Item["kind"], bytes: Bytes, sentMs: number): void {
    if (kind === "reset" && this.#isResetLost()) return;
    if (this.isForgotten) return;
    const arriveMs = Math.max(this.link.arrivalMs(sentMs), this.#lastArriveMs);
    this.#lastArriveMs = arriveMs;
    this.#queue.push({ kind, bytes, sentMs, arriveMs, stamp: this.#sky.timeline.stamp() });
    this.inFlightBytes += bytes.length;
    if (this.#isWaiting) this.#sky.counts.held++;
    this.#schedule();
  }

  /**
   * The sender is dead. Bytes that it has not sent yet are gone. Bytes that wait for a healing are gone, too, if the
   * sender's system is dead.
   */
  cutShort(how: "reset" | "silent"): void {
    const { nowMs } = this.#sky.timeline;
    const isLost = (item: Item) => item.sentMs > nowMs || (how === "silent" && this.#isWaiting);
    const left = this.#queue.filter((item) => !isLost(item));
    this.#queue.splice(0, this.#queue.length, ...left);
    this.#unackedBytes = 0;
    this.inFlightBytes = left.reduce((sum, item) => sum + item.bytes.length, 0);
    this.#lastArriveMs = left.at(-1)?.arriveMs ?? nowMs;
    this.reschedule();
  }

  /** The receiver has died. Its events do not happen any more, and new bytes find no process. */
  reschedule(): void {
    this.#event?.cancel();
    this.#event = undefined;
    this.#schedule();
  }

  /** Both sides are reset. Nothing arrives any more. */
  clear(): void {
    this.#forget();
    this.#drop();
    this.reschedule();
  }

  #schedule(): void {
    if (this.#event !== undefined || this.#isWaiting) return;
    const receiver = this.#sender.peer;
    const first = this.#queue[0];
    const { timeline, chop } = this.#sky;
    let atMs: number;
    if (this.#rest.length > 0) atMs = timeline.nowMs + between(chop, 0, pieceGapMsMax);
    else if (first !== undefined) atMs = Math.max(first.arriveMs, this.#againMs);
    else return;
    this.#event = timeline.at(atMs, receiver.isGone ? undefined : receiver.process, this.#arrive);
  }

  readonly #arrive = (): void => {
    this.#event = undefined;
    if (this.#sender.peer.isGone) this.#drop();
    if (this.#mustWait()) return this.#wait();
    if (this.#rest.length > 0) return this.#handOn(this.#rest);
    if (this.#isSilenced()) return this.#waitForRetransmission();
    if (this.#awaitsBurst()) return this.#schedule();
    const item = this.#queue.shift();
    if (item === undefined) return;
    this.#unackedBytes += item.bytes.length;
    if (this.#back.mode === "silent") this.#missAcknowledgement(item.sentMs);
    else this.#acknowledge();
    this.#take(item);
  };

  /** Cuts the first item to what a throttled link delivers now. Returns true if that is nothing. */
  #awaitsBurst(): boolean {
    const [{ burst }, [item], { nowMs }] = [this.link.flaws, this.#queue, this.#sky.timeline];
    if (burst === undefined || item?.kind !== "data") return false;
    if (nowMs >= this.#burst.endMs)
      Object.assign(this.#burst, { endMs: nowMs + burst.everyMs, bytes: burst.bytes });
    const count = Math.min(item.bytes.length, this.#burst.bytes);
    this.#burst.bytes -= count;
    if (count === item.bytes.length) return false;
    this.link.hindered++;
    const rest = { ...item, bytes: item.bytes.subarray(count), arriveMs: this.#burst.endMs };
    this.#queue.splice(0, 1, ...(count > 0 ? [{ ...item, bytes: item.bytes.subarray(0, count) }] : []), rest);
    return count === 0;
  }

  /** The link on which the acknowledgements come back. */
  get #back(): Link {
    return this.#sender.peer.out.link;
  }

  /** Whether a silence takes the next bytes. Without acknowledgements, a system soon stops sending new bytes. */
  #isSilenced(): boolean {
    const [item] = this.#queue;
    if (item === undefined) return false;
    if (this.link.loses(item.bytes.length)) return true;
    const isOpening = item.kind === "open" || this.#unackedSinceMs === undefined;
    return (
      this.#back.mode === "silent" &&
      !isOpening &&
      item.sentMs >= this.#unackedSinceMs! + dataRetransmissionMs
    );
  }

  #waitForRetransmission(): void {
    const { kind, sentMs, bytes } = this.#queue[0]!;
    if (kind === "reset") return this.#forget();
    if (this.#unackedSinceMs === undefined) this.#sky.counts.silenced++;
    this.#unackedSinceMs ??= sentMs;
    this.#isWaiting = true;
    const silent = this.link.loses(bytes.length) ? this.link : this.#back;
    silent.hindered++;
    silent.wait(() => {
      this.#isWaiting = false;
      this.#againMs = this.#nextRetransmissionMs();
      this.#schedule();
    });
  }

  #nextRetransmissionMs(): number {
    const { nowMs } = this.#sky.timeline;
    const firstMs = this.#queue[0]?.kind === "open" ? dialRetransmissionMs : dataRetransmissionMs;
    return this.link.arrivalMs(retransmissionMs(this.#unackedSinceMs ?? nowMs, nowMs, firstMs));
  }

  /**
   * The bytes have arrived, but the sender does not know it. It sends them again until an acknowledgement comes back.
   */
  #missAcknowledgement(sentMs: number): void {
    if (this.#unackedSinceMs !== undefined) return;
    this.#sky.counts.silenced++;
    this.#back.hindered++;
    this.#unackedSinceMs = sentMs;
    const lookAgain = () => {
      const atMs = this.#nextRetransmissionMs();
      this.#sky.timeline.at(atMs, undefined, () => {
        if (this.#unackedSinceMs === undefined) return;
        const silent = [this.#back, this.link].find(({ mode }) => mode === "silent");
        if (silent !== undefined) return silent.wait(lookAgain);
        this.#acknowledge();
        if (this.#sender.peer.isGone) this.#answerForNobody();
      });
    };
    this.#back.wait(lookAgain);
  }

  #acknowledge(): void {
    if (this.#unackedSinceMs !== undefined) this.#sky.counts.retransmitted++;
    this.#unackedSinceMs = undefined;
    this.#againMs = 0;
    if (this.#unackedBytes === 0) return;
    this.inFlightBytes -= this.#unackedBytes;
    this.#unackedBytes = 0;
    this.#sender.roomAgain(this.#sky.timeline.nowMs);
  }

  /**
   * A system that resets a connection keeps nothing of it, and sends the reset only once. Returns whether a silence
   * takes the reset.
   */
  #isResetLost(): boolean {
    const isHeldUp = this.#unackedSinceMs !== undefined || this.link.flaws.burst !== undefined;
    if (this.link.mode !== "silent" && !isHeldUp) return false;
    this.#forget();
    this.#isWaiting = false;
    return this.link.mode === "silent";
  }

  /** Removes everything that is on its way. */
  #forget(): void {
    this.#queue.length = 0;
    this.inFlightBytes = 0;
    this.#unackedBytes = 0;
    this.#unackedSinceMs = undefined;
    this.#againMs = 0;
  }

  #mustWait(): boolean {
    const { mode } = this.link;
    if (mode !== "drop") return mode === "hold";
    const kind = this.#queue[0]?.kind;
    // The systems send these items again until they arrive. The rest of a frame must arrive, too, because the stream
    // would break without it.
    return this.#isInsideFrame || kind === "open" || kind === "end";
  }

  #wait(): void {
    if (this.#isWaiting) return;
    this.#isWaiting = true;
    this.#sky.counts.held += this.#queue.length;
    this.link.hindered += this.#queue.length;
    this.link.wait(() => {
      this.#isWaiting = false;
      this.#schedule();
      this.#retryDue();
    });
  }

  #take(item: Item): void {
    const receiver = this.#sender.peer;
    const isLost = this.link.takes(item.stamp);
    if (receiver.isGone) {
      this.#schedule();
      if (item.kind !== "reset" && !isLost) this.#answerForNobody();
      return;
    }
    if (item.kind === "data") return this.#handOn(this.#frames.take(item.bytes, isLost));
    if (item.kind === "end" && this.#frames.hasHead) {
      this.#queue.unshift(item);
      return this.#handOn(this.#frames.takeHead());
    }
    this.#schedule();
    if (item.kind === "open") receiver.open();
    else if (item.kind === "end") {
      this.#drop();
      receiver.peerEnded();
    } else if (!isLost) {
      this.#drop();
      receiver.reset();
    }
  }

  /**
   * The receiver's system tells the sender that there is no such connection. A machine without power does not answer.
   */
  #answerForNobody(): void {
    if (this.link.to.isDown || this.#sender.isGone) return;
    this.#sender.peer.out.push("reset", emptyBytes, this.#sky.timeline.nowMs);
  }

  #handOn(bytes: Bytes): void {
    const { weather, chop } = this.#sky;
    const isCut = weather.isChopped && bytes.length > 1 && chop.chance(1, 2);
    const piece = isCut ? bytes.subarray(0, chop.int(1, bytes.length - 1)) : bytes;
    this.#rest = isCut ? bytes.subarray(piece.length) : emptyBytes;
    this.#schedule();
    this.#retryDue();
    if (piece.length > 0) this.#sender.peer.handler?.data(piece);
  }

  get #isInsideFrame(): boolean {
    return this.#rest.length > 0 || this.#frames.isInside;
  }

  #arriveLate(frame: Bytes): void {
    const receiver = this.#sender.peer;
    if (receiver.isGone || receiver.isPeerEnded || this.#frames.isRaw) return;
    const { mode } = this.link;
    if (mode === "drop" || mode === "silent") this.#sky.counts.lost++;
    else if (mode === "hold" || this.#isInsideFrame) {
      this.#due.push(frame);
      if (mode === "hold") this.#wait();
    } else {
      this.#sky.counts.delivered++;
      receiver.handler?.data(frame);
    }
  }

  #retryDue(): void {
    if (this.#due.length === 0 || this.#isInsideFrame) return;
    const { timeline } = this.#sky;
    for (const frame of this.#due.splice(0))
      timeline.at(timeline.nowMs, this.#sender.peer.process, () => this.#arriveLate(frame));
  }

  #drop(): void {
    this.#rest = emptyBytes;
    this.#due = [];
  }
}

/** One direction holds at most this many bytes, like the buffers of the two systems together. */
const capacityBytes = 256 * 1024;

/** The longest pause between the pieces of one delivery. */
const pieceGapMsMax = 1;

const closedText = "the connection is closed";
const resetText = "the other side reset the connection";
