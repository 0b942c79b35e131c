import type { Socket as RawSocket, TCPSocketListener } from "bun";
import { assert } from "../../lib/assert.ts";
import { type ErrorCode, KvraftError } from "../../lib/error.ts";
import { codeOf } from "../error-code.ts";
import { nodeFs } from "../node-modules.ts";
import { BunSocket, events, type SocketEvents } from "./bun-socket.ts";
import type { Acceptor, Socket, SocketHandler } from "./net.ts";
import { nameForSystem } from "./resolver.ts";

/**
 * The time, in ms, that a listening port may spend accepting connections in one iteration of the event loop. It equals
 * Raft's default heartbeat interval.
 */
const iterationMsMax = 50;
/**
 * The minimum number of new connections that counts as a flood. `BunAcceptor` assumes a flood if, in one iteration of the
 * event loop, it has accepted this many connections and has spent more than `iterationMsMax`. It then reopens the port,
 * which resets the connections that are still waiting. With the time limit alone, a slow machine could reset ordinary
 * clients under normal load.
 */
const iterationConnectionsMin = 256;
/** If reopening the port fails, the next attempt follows after this many ms. */
const retryMs = 100;

/**
 * A listening TCP port that keeps a flood of new connections from blocking the event loop for long.
 *
 * Bun 1.4.5 accepts connections in a loop until the kernel's queue is empty, and runs nothing else meanwhile. During a flood
 * the queue is never empty, and only closing the port ends that loop. So when one iteration of the event loop has taken too
 * long, this class closes the port and opens it again at once. The kernel then resets the connections that still wait in its
 * queue. Accepted connections stay open.
 */
export class BunAcceptor implements Acceptor {
  readonly port: number;
  /**
   * The IP address that this port listens on. `#reopen` uses it instead of the host name, because a DNS lookup would block
   * the event loop.
   */
  readonly #ip: string;
  readonly #accept: (socket: Socket) => SocketHandler;
  /** Undefined while the port is closed. */
  #listener: TCPSocketListener<SocketEvents> | undefined;
  #retry: Timer | undefined;
  #iterationConnections = 0;
  #iterationStartMs = 0;

  /** Throws a KvraftError (IO_ERROR or NO_ADDRESS) when the port cannot be opened. */
  constructor(host: string, port: number, accept: (socket: Socket) => SocketHandler) {
    this.#accept = accept;
    try {
      this.#listener = this.#listen(nameForSystem(host), port);
    } catch (error) {
      const address = host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
      const [code, problem] = problemOf(error);
      throw new KvraftError(code, `Cannot listen on ${address}: ${problem}`, { cause: error });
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
    this.close();
    try {
      this.#listener = this.#listen(this.#ip, this.port);
    } catch {
      // Listening failed, so try again later. Another process has just taken the port, or no file descriptor is free.
      this.#retry = setTimeout(() => this.#reopen(), retryMs);
    }
  }
}

/** Whether this process can have a socket of IPv6 that also takes IPv4. The kernel or a systemd unit may forbid that. */
export function hasDualStack(): boolean {
  try {
    Bun.listen({ hostname: "::ffff:127.0.0.1", port: 0, socket: { data: () => {} } }).stop(true);
    return true;
  } catch {
    return false;
  }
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

/**
 * Returns the IP address on which `listener` listens. Calls `getsockname`, which Bun's type declarations omit. The method
 * exists: Bun's own node:net module uses it.
 */
function ipOf(listener: TCPSocketListener<SocketEvents>): string {
  const name = { address: "" };
  assert(
    "getsockname" in listener && typeof listener.getsockname === "function",
    "a listener tells its address",
  );
  listener.getsockname(name);
  return name.address;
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
  const advice = "check that the host is an address of this machine";
  // Bun 1.4.5 gives no code for a failed lookup.
  return code === undefined || /^(ENOTFOUND|ENODATA|ETIMEOUT|ESERVFAIL|EAI_\w+)$/.test(String(code))
    ? ["NO_ADDRESS", `the host is unknown; ${advice}`]
    : ["IO_ERROR", `${code}; ${advice}`];
}
