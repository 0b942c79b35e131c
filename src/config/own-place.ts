import { type ListedServer, serversMax } from "./config.ts";
import { readWhole } from "./scalars.ts";
import type { Mapping } from "./yaml-mapping.ts";

/** With this value of `me`, the host name decides the place of the server. All machines can then share one file. */
export const byHostName = "hostname";

/**
 * Reads the setting `me`, and returns the place of this server in the list of servers. Records a problem and returns
 * undefined unless `me` selects exactly one server. `servers` is undefined when the list has a problem itself.
 */
export function readOwnPlace(
  file: Mapping,
  { servers, count }: { servers: readonly ListedServer[] | undefined; count: number | undefined },
  hostName: string,
): number | undefined {
  if (file.get("me")?.scalar !== byHostName)
    return readWhole(file, "me", { min: 0, max: Math.max(0, (count ?? serversMax) - 1) });
  if (servers === undefined) return undefined;
  const places = placesOfHost(servers, hostName);
  if (places.length === 1) return places[0];
  file.problems.add(
    file.lineOf("me"),
    "me",
    `${places.length} servers for the host name ${JSON.stringify(hostName)}`,
    "one server with this name or ip, or a number as me",
  );
  return undefined;
}

/**
 * Returns the places of the servers whose `name` or `ip` is this host name. One of the two names may lack the end of the
 * domain: db1 matches db1.example.org, but db1.example.net does not.
 */
export function placesOfHost(servers: readonly ListedServer[], hostName: string): number[] {
  const own = `${hostName.toLowerCase()}.`;
  const matches = (name?: string) =>
    name !== undefined && (`${name}.`.startsWith(own) || own.startsWith(`${name}.`));
  return servers.flatMap(({ host, name }, place) => (matches(host) || matches(name) ? place : []));
}
