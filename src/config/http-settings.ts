import { type Address, canonicalHost, formatAddress, isAnyHost, isHost, placeOf } from "../lib/address.ts";
import { unlimitedConnections } from "./connections.ts";
import { readBoolean, readListen, readWhole } from "./scalars.ts";
import type { Mapping } from "./yaml-mapping.ts";

/** The HTTP port of a server: health checks, metrics, the JSON API and the console. */
export interface HttpSettings {
  readonly listen: Address;
  /**
   * Whether to allow HTTP writes while authentication is off. If `listen` is a loopback address, writes are allowed even
   * when this is false.
   */
  readonly allowWrites: boolean;
  /**
   * Additional names that the API accepts in the Host header. The API checks this header only while both authentication and
   * TLS are off. A page with one of these names in its origin may use the API through a proxy.
   */
  readonly hosts: readonly string[];
  /** The maximum number of HTTP connections. */
  readonly connections: number;
}

/** The lowest allowed `http.connections`. It leaves room for a request, an event stream and a health check at once. */
export const httpConnectionsMin = 8;

/**
 * Reads the `http` section of the configuration. Returns undefined if the server has no HTTP port, and may do so if a
 * setting is invalid. `taken` lists the addresses on which the server already listens for clients and peers. The HTTP port
 * must not use them.
 */
export function readHttp(file: Mapping, taken: readonly Address[]): HttpSettings | undefined {
  const from = file.mapping("http");
  const keys = ["listen", "allowWrites", "hosts", "connections"];
  from.allowOnly(keys, { port: "listen" });
  const listen = readListen(from, "listen", "127.0.0.1:8001");
  if (listen !== undefined && taken.some((address) => overlaps(address, listen))) {
    const wanted = "a port that this server does not use for clients or members";
    from.problems.add(from.lineOf("listen"), "http.listen", formatAddress(listen), wanted);
  }
  const allowWrites = readBoolean(from, "allowWrites", false);
  const hosts = from.has("hosts") ? readHosts(from) : [];
  const connections = readWhole(
    from,
    "connections",
    { min: httpConnectionsMin, max: unlimitedConnections },
    unlimitedConnections,
  );
  if (!from.has("listen") && keys.some((key) => from.has(key)))
    from.problems.add(from.lineOf("listen"), "http.listen", "nothing", "HOST:PORT, such as 127.0.0.1:8001");
  if (listen === undefined || allowWrites === undefined || connections === undefined) return undefined;
  return { listen, allowWrites, hosts, connections };
}

export function overlaps(a: Address, b: Address): boolean {
  return placeOf(a) === placeOf(b) || (a.port === b.port && (isAnyHost(a.host) || isAnyHost(b.host)));
}

function readHosts(from: Mapping): string[] {
  const items = from.list("hosts", "a list of host names, such as [db.example.com]") ?? [];
  return items.flatMap(({ scalar, line, key, shown }) => {
    if (typeof scalar === "string" && isHost(scalar)) return canonicalHost(scalar);
    from.problems.add(line, key, shown, "a host name without a port");
    return [];
  });
}
