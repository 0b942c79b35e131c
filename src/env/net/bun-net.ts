import type { Socket as NodeSocket } from "node:net";
import type { SocketHandler as RawHandler, Socket as RawSocket } from "bun";
import { assert } from "../../lib/assert.ts";
import { BunClock } from "../bun-clock.ts";
import { codeOf } from "../error-code.ts";
import { acceptOnEach, acceptOnPath } from "./bun-acceptor.ts";
import { BunSocket, events, type SocketEvents } from "./bun-socket.ts";
import { HostNames } from "./host-names.ts";
import type { Acceptor, ConnectFailure, Net, Socket, SocketHandler } from "./net.ts";
import { BunOwnNames } from "./own-names.ts";
import { lookUpAnywhere } from "./system-resolver.ts";
import { type DialAttempt, type DialRuntime, nodeAttempts, TcpDial } from "./tcp-dial.ts";

/**
 * TCP through Bun. Both sides allow half-open connections, so that one side can end its stream and still receive
 * replies.
 *
 * The sockets deliberately have no `error` callback. Bun would use it to catch exceptions thrown by callbacks such as
 * `data`, but those are bugs and must crash the process.
 *
 * If this side ends its stream first, the handler gets no `ended`. It gets only `closed`, after the other side has
 * ended its stream, too.
 */
export class BunNet implements Net {
  readonly ownNames: BunOwnNames = new BunOwnNames();
  readonly #runtime: DialRuntime;

  /**
   * Dials go through node:net, because `Bun.connect` cannot be cancelled: if the host does not answer, it holds a descriptor
   * and keeps the process alive for two minutes. A process that `exitsSoon`, by `process.exit`, can bear that, and saves the
   * time to load node:net.
   *
   * Only the dials of a client may ask the resolver of the system, because its lookups could hold up a server's disk syncs.
   */
  constructor({ exitsSoon = false, isClient = false } = {}) {
    const clock = new BunClock();
    const attempt = exitsSoon ? bunAttempt : nodeAttempts(adopt);
    const names = new HostNames(clock, isClient ? lookUpAnywhere : this.ownNames.lookUpPeer);
    this.#runtime = { clock, names, attempt, noRouteTo };
  }

  listen(host: string, port: number, accept: (socket: Socket) => SocketHandler): Acceptor {
    this.ownNames.checkHasAddress({ host, port });
    return acceptOnEach({ host, port }, this.ownNames.addressesOf({ host, port }), accept);
  }

  listenOnPath(path: string, accept: (socket: Socket) => SocketHandler): Acceptor {
    return acceptOnPath(path, accept);
  }

  connect(
    host: string,
    port: number,
    opened: (socket: Socket) => SocketHandler,
    failed: (reason: string, kind: ConnectFailure) => void,
  ): { cancel(): void } {
    return new TcpDial(this.#runtime, host, port, opened, failed).start();
  }
}

function bunAttempt(
  hostname: string,
  port: number,
  connected: () => void,
  failed: (error: unknown) => void,
): DialAttempt {
  let connection: RawSocket<SocketEvents> | undefined;
  const open = (raw: RawSocket<SocketEvents>) => {
    connection = raw;
    // Bun may call this inside of `Bun.connect`.
    queueMicrotask(connected);
  };
  Bun.connect<SocketEvents>({ hostname, port, allowHalfOpen: true, socket: { ...events, open } }).catch(
    failed,
  );
  return {
    adopt: (opened) => new BunSocket(connection!).opened(opened),
    destroy: () => connection?.terminate(),
  };
}

/** Takes over the native Bun socket inside a connected node:net socket, and passes it to `opened` as a `BunSocket`. */
function adopt(connection: NodeSocket, opened: (socket: Socket) => SocketHandler): void {
  const raw = rawSocketOf(connection);
  raw.reload({ socket: events });
  new BunSocket(raw).opened(opened);
}

/** Returns the native Bun socket that a node:net socket wraps. It is in the undocumented field `_handle`. */
function rawSocketOf(
  attempt: NodeSocket,
): RawSocket<SocketEvents> & { reload(to: { socket: RawHandler<SocketEvents> }): void } {
  const handle: unknown = (attempt as { _handle?: unknown })._handle;
  assert(
    typeof handle === "object" && handle !== null && "reload" in handle,
    "a socket of node:net holds one of Bun's",
  );
  return handle as ReturnType<typeof rawSocketOf>;
}

/**
 * Returns an error code if this machine has no route to `address`, otherwise undefined. It tests this by connecting a UDP
 * socket, which sends nothing but fails without a route. A TCP socket cannot tell, because Bun reports a missing route as
 * ECONNREFUSED.
 *
 * The test does not detect a dead host on the local network. That does not matter: the kernel reports such a host only after
 * three seconds, and by then kvraft's TCP connection attempt has timed out.
 *
 * `address` must be an IP address, because Bun would block the event loop to resolve a name.
 */
async function noRouteTo(address: string, port: number): Promise<string | undefined> {
  try {
    const probe = await Bun.udpSocket({
      hostname: address.includes(":") ? "::" : "0.0.0.0",
      connect: { hostname: address, port },
      socket: {},
    });
    probe.close();
    return undefined;
  } catch (error) {
    return String(codeOf(error) ?? error);
  }
}
