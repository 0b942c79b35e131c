import { formatAddress, placeOf } from "../lib/address.ts";
import { type ListedServer, peerAddressOf, serversMax } from "./config.ts";
import { readHost, readName, readPort } from "./scalars.ts";
import type { Located, Mapping } from "./yaml-mapping.ts";

const wantedList = "a list of 1 to 15 servers, each with ip and port";

/**
 * Reads the setting `servers`, and records an error for each invalid entry. Returns the parsed `servers` (undefined if any
 * entry cannot be parsed) and the `count` of entries, valid or not. Both are undefined if the list is missing.
 */
export function readServers(from: Mapping): {
  servers: ListedServer[] | undefined;
  count: number | undefined;
} {
  const items = from.list("servers", wantedList);
  if (items === undefined) return { servers: undefined, count: undefined };
  if (items.length === 0 || items.length > serversMax)
    from.problems.add(from.lineOf("servers"), from.pathOf("servers"), `${items.length} servers`, wantedList);
  const servers: ListedServer[] = [];
  const keyByText = new Map<string, string>();
  for (const item of items) {
    const entry = from.asMapping(item, "a mapping with ip and port");
    const server = entry && readServer(entry);
    if (server === undefined) continue;
    servers.push(server);
    const addresses = [server, ...(server.peerPort === undefined ? [] : [peerAddressOf(server)])];
    for (const address of addresses)
      claim(from, item, keyByText, placeOf(address), formatAddress(address), "an address");
    if (server.name !== undefined)
      claim(from, item, keyByText, server.name, JSON.stringify(server.name), "a name");
  }
  return { servers: servers.length === items.length ? servers : undefined, count: items.length };
}

/** Detects duplicates in `servers`: records an error if an earlier server already uses the address or name `text`. */
function claim(
  from: Mapping,
  item: Located,
  keyByText: Map<string, string>,
  text: string,
  shown: string,
  what: string,
): void {
  const first = keyByText.get(text);
  if (first === undefined) keyByText.set(text, item.key);
  else from.problems.add(item.line, item.key, shown, `${what} of its own (${first} has this one)`);
}

function readServer(entry: Mapping): ListedServer | undefined {
  entry.allowOnly(["ip", "port", "peerPort", "name"], {
    host: "ip",
    hostname: "ip",
    address: "ip",
    addr: "ip",
  });
  if (entry.has("name") && !entry.has("ip")) {
    const wanted = "an IP address or a host name; the key name is only what people call this server";
    entry.problems.add(entry.lineOf("name"), entry.pathOf("ip"), "nothing", wanted);
    return undefined;
  }
  const name = readName(entry, "name");
  const host = readHost(entry, "ip");
  const port = readPort(entry, "port");
  const peerPort = entry.has("peerPort") ? readPort(entry, "peerPort") : undefined;
  if (peerPort !== undefined && peerPort === port) {
    const wanted = "another port than the one for clients; without peerPort one port serves both";
    entry.problems.add(entry.lineOf("peerPort"), entry.pathOf("peerPort"), String(peerPort), wanted);
    return undefined;
  }
  if (host === undefined || port === undefined) return undefined;
  return { host, port, ...(peerPort !== undefined && { peerPort }), ...(name !== undefined && { name }) };
}
