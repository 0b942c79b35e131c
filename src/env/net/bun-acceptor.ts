import type { Socket as RawSocket, TCPSocketListener } from "bun";
import { assert } from "../../lib/assert.ts";
import { KvraftError } from "../../lib/error.ts";
import { codeOf } from "../error-code.ts";
import { BunSocket, events, type SocketEvents } from "./bun-socket.ts";
import type { Acceptor, Socket, SocketHandler } from "./net.ts";

/**
 * The time, in ms, that a listening port may spend accepting connections in one turn of the event loop. It equals Raft's
 * default heartbeat interval.
 */
const turnMsMax = 50;
/**
 * In one turn of the event loop, a port may always accept this many connections, even if that takes longer than `turnMsMax`.
 * When a turn exceeds both limits, `BunAcceptor` reopens the port, which resets the waiting connections. Without this
 * minimum, that would happen to ordinary clients on a slow machine.
 */
const turnConnectionsMin = 256;
/** If reopening the port fails, the next attempt follows after this many ms. */
const retryMs = 100;

/**
 * A listening TCP port. A flood of connections cannot stop the event loop for long.
 *
 * Bun 1.4.5 accepts connections until the kernel's queue is empty, and runs nothing else meanwhile. During a flood the queue
 * is never empty. Only closing the port ends Bun's loop. So when a turn has taken too long, this class closes the port and
 * opens it again at once. The kernel then resets the connections that still wait in its queue. Accepted connections stay
 * open.
 */
export class BunAcceptor implements Acceptor {
  readonly port: number;
  /**
   * The IP address that this port listens on. The port is reopened with this address and not with the host name, because a
   * DNS lookup would block the event loop.
   */
  readonly #ip: string;
  readonly #accept: (socket: Socket) => SocketHandler;
  /** Undefined while the port is closed. */
  #listener: TCPSocketListener<SocketEvents> | undefined;
  #retry: Timer | undefined;
  #turnConnections = 0;
  #turnStartMs = 0;

  /** Throws a KvraftError (IO_ERROR) when the port cannot be opened. */
  constructor(host: string, port: number, accept: (socket: Socket) => SocketHandler) {
    this.#accept = accept;
    try {
      this.#listener = this.#listen(host, port);
    } catch (error) {
      const address = host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
      throw new KvraftError("IO_ERROR", `Cannot listen on ${address}: ${problemOf(error)}`, { cause: error });
    }
    this.port = this.#listener.port;
    this.#ip = ipOf(this.#listener);
  }

  close(): void {
    clearTimeout(this.#retry);
    this.#listener?.stop();
    this.#listener = undefined;
  }

  #listen(hostname: string, port: number): TCPSocketListener<SocketEvents> {
    const socket = { ...events, open: (raw: RawSocket<SocketEvents>) => this.#opened(raw) };
    return Bun.listen<SocketEvents>({ hostname, port, allowHalfOpen: true, socket });
  }

  #opened(raw: RawSocket<SocketEvents>): void {
    if (this.#turnConnections++ === 0) {
      this.#turnStartMs = performance.now();
      setImmediate(this.#endTurn);
    }
    new BunSocket(raw).opened(this.#accept);
    const isTurnOver =
      this.#turnConnections >= turnConnectionsMin && performance.now() - this.#turnStartMs > turnMsMax;
    if (isTurnOver && this.#listener !== undefined) this.#reopen();
  }

  readonly #endTurn = (): void => {
    this.#turnConnections = 0;
  };

  #reopen(): void {
    this.close();
    try {
      this.#listener = this.#listen(this.#ip, this.port);
    } catch {
      // Listening failed, so try again later. Another process has just taken the port, or no file descriptor is free.
      this.#retry = setTimeout(() => this.#reopen(), retryMs);
    }
  }
}

/** Returns the IP address on which `listener` listens. Bun's types lack `getsockname`, which its node:net uses. */
function ipOf(listener: TCPSocketListener<SocketEvents>): string {
  const name = { address: "" };
  assert(
    "getsockname" in listener && typeof listener.getsockname === "function",
    "a listener tells its address",
  );
  listener.getsockname(name);
  return name.address;
}

function problemOf(error: unknown): string {
  const code = codeOf(error);
  if (code === "EADDRINUSE")
    return "the port is in use by another process; stop that process or choose another port";
  if (code === "EADDRNOTAVAIL")
    return "this machine has no such address; listen on one of its own, or on all of them (the key listen)";
  if (code === "EACCES") return "the port needs special rights; choose one of 1024 or higher";
  if (code === "ERR_OUT_OF_RANGE") return "the port is out of range; choose one from 0 to 65535";
  return `${code ?? "the host is unknown"}; check that the host is an address of this machine`;
}
