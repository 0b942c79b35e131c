import type { Socket } from "bun";
import { BunNet } from "../../src/env/net/bun-net.ts";
import type { Prng } from "../../src/env/prng.ts";
import { frameKind } from "../../src/rpc/frame.ts";
import { frameHeaderBytes } from "../../src/rpc/wire-limits.ts";
import type { CertificateFiles } from "../support/certificates.ts";
import { freePorts } from "../support/processes/ports.ts";
import { dataRetransmissionMs, retransmissionMs } from "../support/simulated/retransmission.ts";

/** The faults of a proxy, in both directions. They never apply to hellos, because no connection exists without these. */
export interface Weather {
  /** The proxy drops this share of the frames. */
  readonly lossPercent: number;
  /** The proxy delays this share of the frames, so that later frames arrive first. */
  readonly delayPercent: number;
  readonly delayMsMin: number;
  readonly delayMsMax: number;
}

/** A proxy that drops whole frames, because TCP itself never loses data. */
export class FrameProxy {
  readonly port: number;
  weather: Weather | undefined;
  /** Sees each frame that is not kept back. */
  onFrame: ((frame: Buffer) => void) | undefined;
  dropped = 0;
  delayed = 0;
  /** The number of pieces that arrived while the proxy was frozen. */
  keptBack = 0;
  #isFrozen = false;
  readonly #connections = new Set<Side>();
  readonly #listener;

  /** With `files`, the proxy ends TLS on both sides, so that it still sees the frames. */
  constructor(targetPort: number, prng: Prng, weather?: Weather, files?: CertificateFiles) {
    const secured = files && {
      tls: { ca: Bun.file(files.ca), cert: Bun.file(files.cert), key: Bun.file(files.key) },
    };
    this.port = freePorts(1)[0]!;
    this.weather = weather;
    this.#listener = Bun.listen<Side>({
      hostname: "127.0.0.1",
      port: this.port,
      ...secured,
      socket: {
        open: (socket) => {
          const near = new Side(socket, this, prng);
          const far = new Side(undefined, this, prng);
          near.other = far;
          far.other = near;
          socket.data = near;
          this.#connections.add(near);
          Bun.connect<Side>({
            hostname: "127.0.0.1",
            port: targetPort,
            ...secured,
            data: far,
            socket: {
              ...events,
              open: (target) => far.opened(target),
              connectError: () => socket.terminate(),
            },
          }).catch(() => socket.terminate());
        },
        ...events,
      },
    });
  }

  get isFrozen(): boolean {
    return this.#isFrozen;
  }

  /**
   * A frozen proxy keeps its connections and accepts new ones, but forwards nothing, like a network that drops all
   * packets. After the end of the freeze, the data arrives as late as TCP would send it again.
   */
  set isFrozen(isFrozen: boolean) {
    if (this.#isFrozen === isFrozen) return;
    this.#isFrozen = isFrozen;
    if (!isFrozen) for (const side of this.#connections) side.thaw();
  }

  /** Closes all connections at once, like a reset, and returns their number. New connections work. */
  reset(): number {
    const count = this.#connections.size;
    for (const side of this.#connections) side.closed();
    return count;
  }

  /** Removes a connection that has ended. `side` is one of its two sides. */
  ended(side: Side): void {
    this.#connections.delete(side);
  }

  close(): void {
    this.#listener.stop(true);
  }
}

/**
 * A network for clients that connects to the ports of the proxies. Without it, clients would learn the real address of
 * the leader and bypass the proxy.
 */
export class RoutedNet extends BunNet {
  readonly #portByPort: ReadonlyMap<number, number>;

  constructor(portByPort: ReadonlyMap<number, number>) {
    super();
    this.#portByPort = portByPort;
  }

  override connect(...[host, port, ...handlers]: Parameters<BunNet["connect"]>): { cancel(): void } {
    return super.connect(host, this.#portByPort.get(port) ?? port, ...handlers);
  }
}

const events = {
  data: (socket: Socket<Side>, bytes: Buffer) => socket.data?.data(bytes),
  drain: (socket: Socket<Side>) => socket.data?.flush(),
  close: (socket: Socket<Side>) => socket.data?.closed(),
};

/** One of the two sockets of a connection. It sends the data that it receives to the other socket. */
class Side {
  other: Side | undefined;
  #socket: Socket<Side> | undefined;
  readonly #proxy: FrameProxy;
  readonly #prng: Prng;
  #received: Buffer = Buffer.alloc(0);
  #queue: Buffer[] = [];
  /** The data that arrived while the proxy was frozen. */
  #kept: Buffer[] = [];
  #keptSinceMs: number | undefined = undefined;
  #isClosed = false;

  constructor(socket: Socket<Side> | undefined, proxy: FrameProxy, prng: Prng) {
    this.#socket = socket;
    this.#proxy = proxy;
    this.#prng = prng;
  }

  opened(socket: Socket<Side>): void {
    this.#socket = socket;
    if (this.#isClosed) socket.terminate();
    else this.flush();
  }

  data(bytes: Buffer): void {
    if (this.#proxy.isFrozen || this.#keptSinceMs !== undefined) {
      this.#keptSinceMs ??= performance.now();
      this.#kept.push(bytes);
      this.#proxy.keptBack++;
      return;
    }
    this.#received = Buffer.concat([this.#received, bytes]);
    while (this.#received.length >= frameHeaderBytes) {
      const total = frameHeaderBytes + this.#received.readUInt32LE(0);
      if (this.#received.length < total) return;
      this.#pass(this.#received.subarray(0, total));
      this.#received = this.#received.subarray(total);
    }
  }

  /** Ends the freeze of both sides. Each side continues at the time when TCP would send the first delayed data again. */
  thaw(): void {
    for (const side of [this, this.other!]) side.#thawLater();
  }

  #thawLater(): void {
    if (this.#keptSinceMs === undefined) return;
    const nowMs = performance.now();
    const atMs = retransmissionMs(this.#keptSinceMs, nowMs, dataRetransmissionMs);
    setTimeout(() => {
      if (this.#isClosed || this.#keptSinceMs === undefined) return;
      if (this.#proxy.isFrozen) return;
      this.#keptSinceMs = undefined;
      const kept = Buffer.concat(this.#kept.splice(0));
      if (kept.length > 0) this.data(kept);
    }, atMs - nowMs).unref();
  }

  send(frame: Buffer): void {
    if (this.#isClosed) return;
    this.#queue.push(frame);
    this.flush();
  }

  flush(): void {
    while (this.#socket !== undefined && this.#queue.length > 0) {
      const [first] = this.#queue;
      const count = this.#socket.write(first!);
      if (count < 0) return;
      if (count < first!.length) {
        this.#queue[0] = first!.subarray(count);
        return;
      }
      this.#queue.shift();
    }
  }

  closed(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#proxy.ended(this);
    this.#socket?.terminate();
    this.other?.closed();
  }

  #pass(frame: Buffer): void {
    this.#proxy.onFrame?.(frame);
    const kind = frame[8];
    const { weather } = this.#proxy;
    const isHello = kind === frameKind.hello || kind === frameKind.helloReply;
    if (weather === undefined || isHello) return this.other!.send(frame);
    if (this.#prng.chance(weather.lossPercent, 100)) {
      this.#proxy.dropped++;
      return;
    }
    if (!this.#prng.chance(weather.delayPercent, 100)) return this.other!.send(frame);
    this.#proxy.delayed++;
    const delayMs = this.#prng.int(weather.delayMsMin, weather.delayMsMax);
    setTimeout(() => this.other!.send(frame), delayMs);
  }
}
