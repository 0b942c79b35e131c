import { promises as dns } from "node:dns";
import type { Clock } from "./clock.ts";
import { HostNames } from "./host-names.ts";
import type { Dialer } from "./net.ts";
import { NodeSocket } from "./node-socket.ts";
import type { Lookup } from "./resolver.ts";
import { type DialRuntime, TcpDial } from "./tcp-dial.ts";

/** TCP through node:net, for a client on Node.js. It cannot listen, because servers run only on Bun. */
export class NodeNet implements Dialer {
  readonly #runtime: DialRuntime;

  constructor(clock: Clock) {
    this.#runtime = {
      clock,
      names: new HostNames(clock, askSystem),
      adopt: (connection, opened) => new NodeSocket(connection).opened(opened),
    };
  }

  connect(...dial: Parameters<Dialer["connect"]>): { cancel(): void } {
    return new TcpDial(this.#runtime, ...dial).start();
  }
}

/**
 * The running lookups of this process, by name. Such a lookup cannot be cancelled, and occupies a thread of the program.
 * So a new dial uses the lookup of an earlier dial that was given up.
 */
const running = new Map<string, Lookup["addresses"]>();

/** Asks the operating system. So a name means the same to the client as to the other parts of the program. */
function askSystem(host: string): Lookup {
  const addresses =
    running.get(host) ??
    dns
      .lookup(host, { all: true })
      .then((found) => found.map(({ address }) => address))
      .finally(() => running.delete(host));
  running.set(host, addresses);
  return { addresses, cancel: () => {} };
}
