import { type ListedServer, serversMax } from "./config.ts";
import type { GivenSettings } from "./given-settings.ts";
import { readWhole } from "./scalars.ts";
import type { Mapping } from "./yaml-mapping.ts";

/**
 * The value of the setting `me` that makes a server find its entry in `servers` by the machine's host name. With it, all
 * machines can share one configuration file.
 */
export const byHostName = "hostname";

/**
 * Reads the setting `me`, and returns this server's index in `servers`. If `me` does not select exactly one server, records
 * an error and returns undefined. The argument `servers` is undefined if the configured list of servers is invalid.
 */
export function readOwnPlace(
  file: Mapping,
  { servers, count }: { servers: readonly ListedServer[] | undefined; count: number | undefined },
  { hostName, ownIps }: Pick<GivenSettings, "hostName" | "ownIps">,
): number | undefined {
  if (!file.has("me")) {
    if (count !== undefined && count > 1)
      return file.refuse(
        "me",
        "nothing",
        `this server's index in servers, from 0 to ${count - 1}, as in me: 0 or --me 0`,
      );
    file.recordDefault("me", "0");
    return 0;
  }
  if (file.get("me")?.scalar !== byHostName)
    return readWhole(file, "me", { min: 0, max: Math.max(0, (count ?? serversMax) - 1) });
  if (servers === undefined) return undefined;
  const places = placesOfHost(servers, hostName, ownIps);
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
 * Returns the indexes of the servers whose `name` or `ip` matches `hostName`. Either side may omit the domain: db1 matches
 * db1.example.org. But db1.example.net does not match db1.example.org. If no name matches, the machine's addresses decide.
 */
export function placesOfHost(
  servers: readonly ListedServer[],
  hostName: string,
  ownIps: () => readonly string[],
): number[] {
  const own = `${hostName.toLowerCase()}.`;
  const matches = (name?: string) =>
    name !== undefined && (`${name}.`.startsWith(own) || own.startsWith(`${name}.`));
  const named = servers.flatMap(({ host, name }, place) => (matches(host) || matches(name) ? place : []));
  if (named.length > 0) return named;
  const ips = ownIps();
  return servers.flatMap(({ host }, place) => (ips.includes(host) ? place : []));
}
