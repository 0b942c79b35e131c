import type { Clock } from "../clock.ts";
import { nodeDns } from "../node-modules.ts";
import { HostNames } from "./host-names.ts";
import type { Dialer } from "./net.ts";
import { NodeSocket } from "./node-socket.ts";
import type { Lookup } from "./resolver.ts";
import { type DialRuntime, nodeAttempts, TcpDial } from "./tcp-dial.ts";

/** TCP through node:net, for a client on Node.js. It cannot listen, because servers run only on Bun. */
export class NodeNet implements Dialer {
  readonly #runtime: DialRuntime;

  constructor(clock: Clock) {
    this.#runtime = {
      clock,
      names: new HostNames(clock, askSystem),
      attempt: nodeAttempts((connection, opened) => new NodeSocket(connection).opened(opened)),
    };
  }

  connect(...dial: Parameters<Dialer["connect"]>): { cancel(): void } {
    return new TcpDial(this.#runtime, ...dial).start();
  }
}

/**
 * The pending DNS lookups, by host name. `dns.lookup` cannot be cancelled and occupies a pool thread, so a new connection
 * attempt joins a pending lookup instead of starting another.
 */
const running = new Map<string, Lookup["addresses"]>();

/** Resolves `host` with the system resolver, so that the client library gets the same addresses as its host application. */
function askSystem(host: string): Lookup {
  const addresses =
    running.get(host) ??
    nodeDns()
      .promises.lookup(host, { all: true })
      .then((found) => found.map(({ address }) => address))
      .finally(() => running.delete(host));
  running.set(host, addresses);
  return { addresses, cancel: () => {} };
}
