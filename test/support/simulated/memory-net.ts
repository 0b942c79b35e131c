import type { Clock, Timer } from "../../../src/env/clock.ts";
import type { Acceptor, ConnectFailure, Net, Socket, SocketHandler } from "../../../src/env/net/net.ts";
import type { Prng } from "../../../src/env/prng.ts";
import type { Bytes } from "../../../src/lib/bytes.ts";

/**
 * A clock that advances only in `run`. Timers run in the order of their time, and at the same time in the order of
 * creation.
 */
export class ManualClock implements Clock {
  #nowMs = 0;
  #events: { at: number; run: () => void }[] = [];

  monotonicMs(): number {
    return this.#nowMs;
  }

  wallMs(): number {
    return 1_700_000_000_000 + Math.floor(this.#nowMs);
  }

  after(ms: number, run: () => void): Timer {
    const event = { at: this.#nowMs + ms, run };
    const place = this.#events.findIndex((other) => other.at > event.at);
    this.#events.splice(place < 0 ? this.#events.length : place, 0, event);
    return {
      cancel: () => {
        this.#events = this.#events.filter((other) => other !== event);
      },
    };
  }

  soon(run: () => void): void {
    this.after(0, run);
  }

  /** Stops the process for `ms` milliseconds. Timers that were due in this time run late, in the next `run`. */
  standStill(ms: number): void {
    this.#nowMs += ms;
  }

  /** Advances the clock by `ms` milliseconds and runs the timers that are due. */
  run(ms: number): void {
    const until = this.#nowMs + ms;
    for (let first = this.#events[0]; first !== undefined && first.at <= until; first = this.#events[0]) {
      this.#events.shift();
      this.#nowMs = Math.max(this.#nowMs, first.at);
      first.run();
    }
    this.#nowMs = Math.max(this.#nowMs, until);
  }

  get pendingCount(): number {
    return this.#events.length;
  }
}

/** A manual clock for real sockets: the event loop turns by itself, but no timeout passes until the test says so. */
export class HeldClock extends ManualClock {
  override soon(run: () => void): void {
    setImmediate(run);
  }
}

/**
 * A network in memory. Its sockets take only a part of what they are given, and deliver it in pieces of random size. Each
 * port stands for a machine with one process.
 */
export class MemoryNet implements Net {
  readonly #clock: Clock;
  readonly #prng: Prng;
  readonly #capacityBytes: number;
  readonly #accepts = new Map<number, (socket: Socket) => SocketHandler>();
  /** The sockets of the dialling sides, by the port that they dialled. */
  readonly #dialledByPort = new Map<number, MemorySocket[]>();
  readonly #cutPorts = new Set<number>();
  #nextPort = 40_000;

  constructor(clock: Clock, prng: Prng, capacityBytes = 4096) {
    this.#clock = clock;
    this.#prng = prng;
    this.#capacityBytes = capacityBytes;
  }

  listen(_host: string, port: number, accept: (socket: Socket) => SocketHandler): Acceptor {
    const chosen = port === 0 ? this.#nextPort++ : port;
    this.#accepts.set(chosen, accept);
    return { port: chosen, close: () => this.#accepts.delete(chosen) };
  }

  connect(
    _host: string,
    port: number,
    opened: (socket: Socket) => SocketHandler,
    failed: (reason: string, kind: ConnectFailure) => void,
  ): { cancel(): void } {
    let isCancelled = false;
    this.#clock.after(1, () => {
      if (isCancelled || this.#cutPorts.has(port)) return;
      const accept = this.#accepts.get(port);
      if (accept === undefined) return failed("nothing listens there", "refused");
      const near = new MemorySocket(this.#clock, this.#prng, this.#capacityBytes, `server:${port}`);
      const far = new MemorySocket(
        this.#clock,
        this.#prng,
        this.#capacityBytes,
        `client:${this.#nextPort++}`,
      );
      near.peer = far;
      far.peer = near;
      this.#dialledByPort.set(port, [...(this.#dialledByPort.get(port) ?? []), near]);
      far.handler = accept(far);
      near.handler = opened(near);
    });
    return {
      cancel: () => {
        isCancelled = true;
      },
    };
  }

  /** Resets every connection to the port, as a proxy does. Both sides notice it at once and may dial again. */
  reset(port: number): void {
    for (const socket of this.#takeDialled(port)) {
      socket.reset();
      socket.peer!.reset();
    }
  }

  /**
   * Kills the process that listens on the port. It gets no more events, and its system resets the connections of the
   * others.
   */
  kill(port: number): void {
    this.#accepts.delete(port);
    for (const socket of this.#takeDialled(port)) {
      socket.peer!.handler = undefined;
      socket.reset();
    }
  }

  /** Cuts the machine off until `heal`. Connected peers notice it at once. Dials get no answer. */
  cutOff(port: number): void {
    this.#cutPorts.add(port);
    for (const socket of this.#takeDialled(port)) {
      socket.peer!.handler = undefined;
      socket.reset("no answer came for too long");
    }
  }

  /**
   * Drops everything to and from the port until `heal`, without an error on either side. Existing connections stay silent
   * after `heal`, because TCP repeats lost bytes only much later. The returned function ends their silence.
   */
  silence(port: number): () => void {
    this.#cutPorts.add(port);
    const sockets = [...(this.#dialledByPort.get(port) ?? [])].flatMap((near) => [near, near.peer!]);
    for (const socket of sockets) socket.isSilent = true;
    return () => {
      for (const socket of sockets) socket.deliverAgain();
    };
  }

  heal(port: number): void {
    this.#cutPorts.delete(port);
  }

  /** Holds back all bytes to the port on existing connections. The returned function delivers them. */
  holdBack(port: number): () => void {
    const sockets = [...(this.#dialledByPort.get(port) ?? [])];
    for (const socket of sockets) socket.isRead = false;
    return () => {
      for (const socket of sockets) socket.deliverAgain();
    };
  }

  /** The dialling sides of the connections to the port, oldest first. Closed ones are among them. */
  dialled(port: number): readonly MemorySocket[] {
    return this.#dialledByPort.get(port) ?? [];
  }

  /** Drops the closed connections from `dialled`, for a test that counts live objects. */
  forgetClosed(): void {
    for (const [port, sockets] of this.#dialledByPort)
      this.#dialledByPort.set(
        port,
        sockets.filter((near) => !near.isClosed || !near.peer!.isClosed),
      );
  }

  #takeDialled(port: number): MemorySocket[] {
    const sockets = this.#dialledByPort.get(port) ?? [];
    this.#dialledByPort.delete(port);
    return sockets;
  }
}

export class MemorySocket implements Socket {
  readonly remote: string;
  readonly #clock: Clock;
  readonly #prng: Prng;
  readonly #capacityBytes: number;
  peer: MemorySocket | undefined = undefined;
  handler: SocketHandler | undefined = undefined;
  /** Bytes that were written and not delivered yet. */
  #flight: Bytes[] = [];
  #flightBytes = 0;
  #isScheduled = false;
  #mustDrain = false;
  #isShut = false;
  #isEndTold = false;
  #isDead = false;
  /** False while the peer reads nothing from this socket. */
  isRead = true;
  /** True while nothing that this socket sends arrives, not even the end of the connection. */
  isSilent = false;
  /** The most bytes that arrive in one piece. About two pieces arrive in a millisecond. */
  pieceBytesMax = Number.POSITIVE_INFINITY;
  writeCount = 0;

  constructor(clock: Clock, prng: Prng, capacityBytes: number, remote: string) {
    this.#clock = clock;
    this.#prng = prng;
    this.#capacityBytes = capacityBytes;
    this.remote = remote;
  }

  get isClosed(): boolean {
    return this.#isDead;
  }

  write(memory: Bytes, from = 0, to = memory.length): number {
    const bytes = memory.subarray(from, to);
    if (this.#isDead || this.#isShut) return -1;
    this.writeCount++;
    const room = Math.min(bytes.length, this.#capacityBytes - this.#flightBytes);
    const count = this.#prng.chance(1, 2) ? room : this.#prng.int(0, room);
    this.#flight.push(new Uint8Array(bytes.subarray(0, count)));
    this.#flightBytes += count;
    this.#mustDrain = count < bytes.length;
    this.#deliverSoon();
    return count;
  }

  #takeFromFlight(count: number): Bytes {
    const taken = new Uint8Array(count);
    for (let at = 0; at < count;) {
      const chunk = this.#flight.shift()!;
      const length = Math.min(chunk.length, count - at);
      taken.set(chunk.subarray(0, length), at);
      if (length < chunk.length) this.#flight.unshift(chunk.subarray(length));
      at += length;
    }
    this.#flightBytes -= count;
    return taken;
  }

  shutdown(): void {
    this.#isShut = true;
    this.#deliverSoon();
  }

  terminate(): void {
    if (this.#isDead) return;
    this.#die("dropped");
    const peer = this.peer;
    if (this.isSilent) return;
    this.#clock.soon(() => {
      if (peer !== undefined) peer.#die("reset by the other side");
    });
  }

  /** Ends a time in which `isRead` was false or `isSilent` was true. */
  deliverAgain(): void {
    this.isRead = true;
    this.isSilent = false;
    this.#deliverSoon();
  }

  pause(): void {
    this.peer!.isRead = false;
  }

  resume(): void {
    this.peer!.isRead = true;
    this.peer!.#deliverSoon();
  }

  reset(reason = "reset by the other side"): void {
    this.#die(reason);
  }

  #die(reason: string): void {
    if (this.#isDead) return;
    this.#isDead = true;
    this.#flight = [];
    this.#flightBytes = 0;
    this.#clock.soon(() => this.handler?.closed(reason));
  }

  #deliverSoon(): void {
    if (this.#isScheduled || this.#isDead) return;
    this.#isScheduled = true;
    this.#clock.after(this.#prng.int(0, 1), () => {
      this.#isScheduled = false;
      this.#deliver();
    });
  }

  #deliver(): void {
    if (this.#isDead || !this.isRead || this.isSilent) return;
    if (this.#flightBytes > 0) {
      const count = Math.min(this.#prng.int(1, this.#flightBytes), this.pieceBytesMax);
      this.peer?.handler?.data(this.#takeFromFlight(count));
    }
    if (this.#isDead) return;
    if (this.#mustDrain) {
      this.#mustDrain = false;
      this.handler?.drain();
    }
    if (this.#flightBytes > 0 || this.#mustDrain) this.#deliverSoon();
    else if (this.#isShut && !this.#isEndTold) this.#tellEnd();
  }

  #tellEnd(): void {
    this.#isEndTold = true;
    const peer = this.peer!;
    if (!peer.#isDead) peer.handler?.ended();
    if (!peer.#isEndTold) return;
    this.#die("both sides have ended");
    peer.#die("both sides have ended");
  }
}
