import { type Address, canonicalHost, isHost } from "../lib/address.ts";
import { readBoolean, readListen, readWhole } from "./scalars.ts";
import type { Mapping } from "./yaml-mapping.ts";

/** The HTTP port of a server: health checks, metrics, the JSON API and the console. */
export interface HttpSettings {
  readonly listen: Address;
  /** Whether anybody may write while users are off, even if `listen` is no loopback address. */
  readonly allowWrites: boolean;
  /** Further host names that the URLs of the API may have while users and TLS are off. */
  readonly hosts: readonly string[];
  /** The maximum number of HTTP connections. */
  readonly connections: number;
}

/** With fewer connections, there would not be room for a request, an event stream and a health check together. */
export const httpConnectionsMin = 8;

/** Reads the key `http`. Returns undefined if the server has no HTTP port, or a setting is wrong. */
export function readHttp(file: Mapping): HttpSettings | undefined {
  const from = file.mapping("http");
  const keys = ["listen", "allowWrites", "hosts", "connections"];
  from.allowOnly(keys, { port: "listen" });
  const listen = readListen(from, "listen");
  const allowWrites = readBoolean(from, "allowWrites", false);
  const hosts = from.has("hosts") ? readHosts(from) : [];
  const connections = readWhole(from, "connections", { min: httpConnectionsMin, max: 16_384 }, 2048);
  if (!from.has("listen") && keys.some((key) => from.has(key)))
    from.problems.add(from.lineOf("listen"), "http.listen", "nothing", "HOST:PORT, such as 127.0.0.1:8001");
  if (listen === undefined || allowWrites === undefined || connections === undefined) return undefined;
  return { listen, allowWrites, hosts, connections };
}

function readHosts(from: Mapping): string[] {
  const items = from.list("hosts", "a list of host names, such as [db.example.com]") ?? [];
  return items.flatMap(({ scalar, line, key, shown }) => {
    if (typeof scalar === "string" && isHost(scalar)) return canonicalHost(scalar);
    from.problems.add(line, key, shown, "a host name without a port");
    return [];
  });
}
