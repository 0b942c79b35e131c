import type { Socket as RawSocket, TCPSocketListener } from "bun";
import { type Address, formatAddress } from "../../address/address.ts";
import { type ErrorCode, KvraftError } from "../../lib/error.ts";
import { codeOf } from "../error-code.ts";
import { libc } from "../libc.ts";
import { nodeFs } from "../node-modules.ts";
import { BunSocket, events, type SocketEvents } from "./bun-socket.ts";
import type { Acceptor, Socket, SocketHandler } from "./net.ts";

/**
 * The time, in ms, that a listening port may spend accepting connections in one iteration of the event loop. It equals
 * Raft's default heartbeat interval.
 */
const iterationMsMax = 50;
/**
 * The minimum number of new connections that counts as a flood. `BunAcceptor` assumes a flood if, in one iteration of the
 * event loop, it has accepted this many connections and has spent more than `iterationMsMax`. With the time limit alone, a
 * slow machine could reset ordinary clients under normal load, where the kernel's queue cannot be kept.
 */
const iterationConnectionsMin = 256;
/** If reopening the port fails, the next attempt follows after this many ms. */
const retryMs = 100;
/** The length of the kernel's queue of new connections. Bun asks for 512. The kernel lowers this to `net.core.somaxconn`. */
const backlog = 4096;
/** F_DUPFD_CLOEXEC of fcntl(2). */
const duplicate = 1030;

/** Bun's types omit the descriptor. */
type Listener = TCPSocketListener<SocketEvents> & { readonly fd: number };

const ownAddressAdvice = "check that the host is an address of this machine";

/**
 * A listening TCP port that keeps a flood of new connections from blocking the event loop for long.
 *
 * Bun 1.4.5 accepts connections in a loop until the kernel's queue is empty, and runs nothing else meanwhile. During a flood
 * the queue is never empty, and only stopping the listener ends that loop. So when one iteration of the event loop has taken
 * too long, this class stops the listener and starts another one. A second descriptor keeps the port and its queue
 * meanwhile. If there is none, the kernel resets the connections that still wait. Accepted connections stay open.
 */
class BunAcceptor implements Acceptor {
  readonly port: number;
  readonly #ip: string;
  readonly #accept: (socket: Socket) => SocketHandler;
  /** Undefined while the port is closed. */
  #listener: Listener | undefined;
  #retry: Timer | undefined;
  #iterationConnections = 0;
  #iterationStartMs = 0;

  constructor(ip: string, port: number, accept: (socket: Socket) => SocketHandler) {
    this.#ip = ip;
    this.#accept = accept;
    this.#listener = this.#listen(port);
    this.port = this.#listener.port;
  }

  close(): void {
    clearTimeout(this.#retry);
    this.#listener?.stop();
    this.#listener = undefined;
  }

  /** Listens on `port`, or goes on with `fd`, a descriptor of the port. */
  #listen(port: number, fd = -1): Listener {
    const socket = { ...events, open: (raw: RawSocket<SocketEvents>) => this.#opened(raw) };
    // Bun's types allow a descriptor only for a dial.
    const where = (fd < 0 ? { hostname: this.#ip, port } : { fd }) as { hostname: string; port: number };
    const listener = Bun.listen<SocketEvents>({ ...where, allowHalfOpen: true, socket }) as Listener;
    // On a socket that listens already, this call changes only the backlog.
    libc()?.listen(listener.fd, backlog);
    return listener;
  }

  #opened(raw: RawSocket<SocketEvents>): void {
    if (this.#iterationConnections++ === 0) {
      this.#iterationStartMs = performance.now();
      setImmediate(this.#endIteration);
    }
    new BunSocket(raw).opened(this.#accept);
    const isIterationOver =
      this.#iterationConnections >= iterationConnectionsMin &&
      performance.now() - this.#iterationStartMs > iterationMsMax;
    if (isIterationOver && this.#listener !== undefined) this.#reopen();
  }

  readonly #endIteration = (): void => {
    this.#iterationConnections = 0;
  };

  #reopen(): void {
    const fd = (this.#listener && libc()?.fcntl(this.#listener.fd, duplicate, 0)) ?? -1;
    this.close();
    try {
      this.#listener = this.#listen(this.port, fd);
    } catch {
      if (fd >= 0) libc()?.close(fd);
      // Listening failed, so try again later. Another process has just taken the port, or no file descriptor is free.
      this.#retry = setTimeout(() => this.#reopen(), retryMs);
    }
  }
}

/**
 * Listens on each of `ips`, the IP addresses of `address`. Throws a KvraftError (IO_ERROR or NO_ADDRESS) if one of them
 * cannot be opened, because its clients might reach another program.
 */
export function acceptOnEach(
  address: Address,
  ips: readonly string[],
  accept: (socket: Socket) => SocketHandler,
): Acceptor {
  const acceptors: Acceptor[] = [];
  const close = (): void => {
    for (const acceptor of acceptors) acceptor.close();
  };
  for (const ip of ips)
    try {
      acceptors.push(new BunAcceptor(ip, acceptors[0]?.port ?? address.port, accept));
    } catch (cause) {
      close();
      const [code, problem] = problemOf(cause);
      const where = `${formatAddress(address)}${ip === address.host ? "" : ` (${ip})`}`;
      throw new KvraftError(code, `Cannot listen on ${where}: ${problem}`, { cause });
    }
  if (acceptors[0] !== undefined) return { port: acceptors[0].port, close };
  throw new KvraftError(
    "NO_ADDRESS",
    `Cannot listen on ${formatAddress(address)}: the host is unknown; ${ownAddressAdvice}`,
  );
}

/** Whether this process can listen on the IP address. The kernel or a systemd unit may forbid all addresses of IPv6. */
export function hasAddress(ip: string): boolean {
  try {
    Bun.listen({ hostname: ip, port: 0, socket: { data: () => {} } }).stop(true);
    return true;
  } catch {
    return false;
  }
}

/** Whether this process can have a socket of IPv6 that also takes IPv4. */
export function hasDualStack(): boolean {
  return hasAddress("::ffff:127.0.0.1");
}

export function acceptOnPath(path: string, accept: (socket: Socket) => SocketHandler): Acceptor {
  const open = (raw: RawSocket<SocketEvents>): void => new BunSocket(raw, `unix:${path}`).opened(accept);
  try {
    if (nodeFs().lstatSync(path, { throwIfNoEntry: false })?.isSocket()) nodeFs().unlinkSync(path);
    const listener = Bun.listen<SocketEvents>({
      unix: path,
      allowHalfOpen: true,
      socket: { ...events, open },
    });
    return { port: 0, close: () => listener.stop() };
  } catch (cause) {
    const advice = "choose a short path that no file has, in a directory that this user may write";
    throw new KvraftError("IO_ERROR", `Cannot listen on "${path}": ${codeOf(cause)}; ${advice}`, { cause });
  }
}

function problemOf(error: unknown): [ErrorCode, string] {
  const code = codeOf(error);
  if (code === "EADDRINUSE")
    return ["IO_ERROR", "the port is in use by another process; stop that process or choose another port"];
  if (code === "EADDRNOTAVAIL")
    return [
      "NO_ADDRESS",
      "this machine has no such address; listen on one of its own, or on all of them (the key listen)",
    ];
  if (code === "EACCES") return ["IO_ERROR", "the port needs special rights; choose one of 1024 or higher"];
  if (code === "ERR_OUT_OF_RANGE")
    return ["IO_ERROR", "the port is out of range; choose one from 0 to 65535"];
  // Bun gives no code if it cannot read the address, such as one with an unknown zone.
  return [
    code === undefined ? "NO_ADDRESS" : "IO_ERROR",
    `${code ?? "the host is unknown"}; ${ownAddressAdvice}`,
  ];
}
