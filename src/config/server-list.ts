import { defaultServerPort, formatAddress, parseAddress, placeOf, splitServers } from "../address/address.ts";
import { type ListedServer, peerAddressOf, serversMax } from "./config.ts";
import { readHost, readName, readPort } from "./scalars.ts";
import { type Located, type Mapping, show, withMapping } from "./yaml-mapping.ts";

const wantedEntry = "an address such as localhost:5001, or a mapping such as {ip: localhost, port: 5001}";
const wantedList = "a list of 1 to 15 servers, as in servers: [localhost:5001]";

/**
 * Reads the setting `servers`, and records an error for each invalid entry. Returns the parsed `servers` (undefined if any
 * entry cannot be parsed) and the `count` of entries, valid or not. Both are undefined if the list is missing.
 */
export function readServers(
  from: Mapping,
  nameOf = readName,
): {
  servers: ListedServer[] | undefined;
  count: number | undefined;
} {
  const items = itemsOf(from);
  if (items === undefined) return { servers: undefined, count: undefined };
  if (items.length === 0 || items.length > serversMax)
    from.problems.add(from.lineOf("servers"), from.pathOf("servers"), `${items.length} servers`, wantedList);
  const servers: ListedServer[] = [];
  const keyByText = new Map<string, string>();
  for (const item of items) {
    const entry = from.asMapping(spelledOut(item), wantedEntry);
    const server = entry && readServer(entry, nameOf);
    if (server === undefined) continue;
    servers.push(server);
    const addresses = [server, ...(server.peerPort === undefined ? [] : [peerAddressOf(server)])];
    for (const address of addresses)
      claim(from, item, keyByText, placeOf(address), formatAddress(address), "an address");
    if (server.name !== undefined)
      claim(from, item, keyByText, `name ${server.name}`, JSON.stringify(server.name), "a name");
  }
  return { servers: servers.length === items.length ? servers : undefined, count: items.length };
}

/** Returns the items of the list, which may also be one text as for --endpoints: `db1:5001,db2:5001`. */
function itemsOf(from: Mapping): Located[] | undefined {
  const whole = from.get("servers");
  const texts = typeof whole?.scalar === "string" ? splitServers(whole.scalar) : [];
  if (whole === undefined || entryOf(texts[0] ?? "") === undefined) return from.list("servers", wantedList);
  return texts.map((text, at) => ({ ...whole, scalar: text, shown: show(text), key: `${whole.key}[${at}]` }));
}

/** Turns `host:port` into a mapping, so that it gets the same checks, and variables such as KVRAFT_SERVERS_0_PORT. */
function spelledOut(item: Located): Located {
  const values = typeof item.scalar === "string" ? entryOf(item.scalar.trim()) : undefined;
  return values === undefined ? item : withMapping(item, values);
}

/** Parses `host:port` or `host`. An IPv6 address needs its brackets, because its last group could be a port. */
function entryOf(text: string): { ip: string; port?: number } | undefined {
  const address = parseAddress(text);
  if (address !== undefined) return { ip: address.host, port: address.port };
  const completed = parseAddress(`${text}:${defaultServerPort}`);
  return completed && { ip: completed.host };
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

function readServer(entry: Mapping, nameOf: typeof readName): ListedServer | undefined {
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
  if (!entry.has("ip"))
    return entry.refuse("ip", "nothing", "a host, as in {ip: localhost, port: 5001} or localhost:5001");
  entry.refuseEmpty("ip", "no host");
  entry.refuseEmpty("port", `the port ${defaultServerPort}`);
  entry.refuseEmpty("peerPort", "that members use the port for clients");
  const name = nameOf(entry, "name");
  const host = readHost(entry, "ip");
  const port = readPort(entry, "port", defaultServerPort);
  const peerPort = entry.has("peerPort") ? readPort(entry, "peerPort") : undefined;
  if (peerPort !== undefined && peerPort === port) {
    const wanted = "another port than the one for clients; without peerPort one port serves both";
    entry.problems.add(entry.lineOf("peerPort"), entry.pathOf("peerPort"), String(peerPort), wanted);
    return undefined;
  }
  if (host === undefined || port === undefined) return undefined;
  return { host, port, ...(peerPort !== undefined && { peerPort }), ...(name !== undefined && { name }) };
}
