/**
 * A server's network address. Its text form has this grammar:
 *
 *     address := host ":" port | "[" ipv6 "]" ":" port
 *     port    := 1 to 65535 in decimal digits
 *
 * Examples: `db1.example:5001`, `127.0.0.1:5001`, `[::1]:5001`.
 */
export interface Address {
  /** A host name or an IP address (IPv6 without brackets), in the form that `canonicalHost` returns. */
  readonly host: string;
  readonly port: number;
}

/** The port of a server whose address names none. */
export const defaultServerPort = 5001;

/**
 * Parses `host:port`, or returns undefined if the text is invalid. Normalizes the host with `canonicalHost`, but does no DNS
 * lookup.
 */
export function parseAddress(text: string): Address | undefined {
  const bracketed = /^\[([^\]]*)\]:(\d{1,5})$/.exec(text);
  const plain = /^([^:[\]]+):(\d{1,5})$/.exec(text);
  const [, host, digits] = bracketed ?? plain ?? [];
  if (host === undefined || digits === undefined) return undefined;
  const isHost = bracketed ? isIpv6(host) : isHostName(host);
  const port = Number(digits);
  return isHost && isPort(port) ? { host: canonicalHost(host), port } : undefined;
}

/** Like `parseAddress`, but also rejects the wildcards 0.0.0.0 and `::`, which other machines cannot connect to. */
export function parseFindableAddress(text: string): Address | undefined {
  const address = parseAddress(text);
  return address === undefined || isAnyHost(address.host) ? undefined : address;
}

/**
 * Splits a comma-separated server list into address strings, without validating them. The list has this grammar:
 *
 *     servers := list | "kvraft://" list ["/"]
 *     list    := address ("," address)*
 *
 * Example: `kvraft://db1:5001,db2:5001`.
 */
export function splitServers(text: string): string[] {
  const list = /^kvraft:\/\/(.*?)\/?$/i.exec(text.trim())?.[1] ?? text;
  return list.split(",").map((part) => part.trim());
}

/** Formats an address as `host:port`, or `[host]:port` for IPv6. The inverse of `parseAddress`. */
export function formatAddress(address: Address): string {
  return address.host.includes(":") ? `[${address.host}]:${address.port}` : `${address.host}:${address.port}`;
}

/** Formats the addresses as a space-separated list. */
export function formatAddresses(addresses: readonly Address[]): string {
  return addresses.map(formatAddress).join(" ");
}

/** Returns whether the text is a host name or an IP address. */
export function isHost(text: string): boolean {
  return text.includes(":") ? isIpv6(text) : isHostName(text);
}

export function isIp(text: string): boolean {
  return isIpv4(text) || isIpv6(text);
}

/** Returns the standard spelling of a host: a name in lower case, an IPv6 address as in RFC 5952. */
export function canonicalHost(host: string): string {
  if (!host.includes(":")) return host.toLowerCase();
  const [address = "", zone] = host.split("%");
  return formatIpv6(ipv6Groups(address)) + (zone === undefined ? "" : `%${zone}`);
}

/** A final dot only makes a resolver skip its search list. Certificates and TLS (RFC 6066, 3) have the name without it. */
export function withoutFinalDot(host: string): string {
  return host.endsWith(".") ? host.slice(0, -1) : host;
}

/**
 * Returns whether the host is 0.0.0.0 or `::`, in any spelling. A server can listen on these addresses, but a client
 * cannot connect to them.
 */
export function isAnyHost(host: string): boolean {
  return ["0.0.0.0", "::", "::ffff:0.0.0.0"].includes(canonicalHost(host).replace(/%.*/, ""));
}

/**
 * Returns a normalized `host:port` for comparing addresses: `localhost:1` and `127.0.0.1:1` give the same result. It does
 * no DNS lookup, so different results may still mean the same server.
 */
export function placeOf({ host, port }: Address): string {
  const plain = withoutFinalDot(canonicalHost(host)).replace(/^::ffff:(?=[\d.]+$)/, "");
  return formatAddress({ host: plain === "localhost" ? "127.0.0.1" : plain, port });
}

/** Like `placeOf`. A text that is no address stays as it is. */
export function placeOfText(text: string): string {
  const address = parseAddress(text);
  return address === undefined ? text : placeOf(address);
}

/**
 * Returns whether a client can connect to this port number: 1 to 65535. Port 0 is not valid here, because it only
 * asks the system for any free port.
 */
export function isPort(port: number): boolean {
  return Number.isInteger(port) && port >= 1 && port <= 65_535;
}

/**
 * Returns whether the text is a host name: labels of letters, digits, `-` and `_`, and perhaps a final dot.
 *
 * If the last label is a decimal or hexadecimal number, operating systems read the whole text as an IPv4 address. Such a
 * text is accepted only in standard dotted-decimal form, so 127.0.0.256, 0, 0x0 and 0177.1 are rejected.
 */
function isHostName(text: string): boolean {
  if (/(^|\.)(\d+|0x[\da-f]*)\.?$/i.test(text)) return isIpv4(text);
  const name = withoutFinalDot(text);
  if (name.length > 253) return false;
  return name.split(".").every((label) => /^[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?$/i.test(label));
}

function isIpv4(text: string): boolean {
  const parts = text.split(".");
  return parts.length === 4 && parts.every((part) => /^(0|[1-9]\d{0,2})$/.test(part) && Number(part) <= 255);
}

/**
 * Returns whether the text is an IPv6 address: eight groups, or fewer groups and one `::`. The last two groups may be
 * written as an IPv4 address. A zone such as `%eth0` may follow.
 */
function isIpv6(text: string): boolean {
  const [, body = "", tail] =
    /^([0-9a-fA-F:]*:)?((?:\d+\.){3}\d+|[0-9a-fA-F]{0,4})(?:%[\w.-]+)?$/.exec(text) ?? [];
  if (tail === undefined || body === "") return false;
  const hasIpv4 = tail.includes(".");
  if (hasIpv4 && !isIpv4(tail)) return false;
  const sides = (hasIpv4 ? `${body}0:0` : body + tail).split("::");
  if (sides.length > 2) return false;
  const groups = sides.flatMap((side) => (side === "" ? [] : side.split(":")));
  if (!groups.every((group) => /^[0-9a-fA-F]{1,4}$/.test(group))) return false;
  return sides.length === 2 ? groups.length <= 7 : groups.length === 8;
}

/** Expands an IPv6 address into its eight 16-bit groups. `address` must have no zone suffix such as `%eth0`. */
function ipv6Groups(address: string): number[] {
  const [head = [], tail = []] = address.split("::").map((side) => (side === "" ? [] : side.split(":")));
  const numbers = (parts: readonly string[]) =>
    parts.flatMap((part) => (part.includes(".") ? ipv4Groups(part) : [Number.parseInt(part, 16)]));
  const [front, back] = [numbers(head), numbers(tail)];
  return [...front, ...new Array<number>(8 - front.length - back.length).fill(0), ...back];
}

function ipv4Groups(text: string): [number, number] {
  const [a = 0, b = 0, c = 0, d = 0] = text.split(".").map(Number);
  return [a * 256 + b, c * 256 + d];
}

/**
 * Formats an IPv6 address. `::` replaces the longest run of two or more zero groups; on a tie, the first run. Example:
 * `1:0:0:2:0:0:0:3` becomes `1:0:0:2::3`. An IPv4-mapped address is written as in `::ffff:10.0.0.1`.
 */
function formatIpv6(groups: readonly number[]): string {
  if (groups.slice(0, 5).every((group) => group === 0) && groups[5] === 0xffff) {
    const [high = 0, low = 0] = groups.slice(6);
    return `::ffff:${high >> 8}.${high & 255}.${low >> 8}.${low & 255}`;
  }
  const text = groups.map((group) => group.toString(16)).join(":");
  const runs = [...text.matchAll(/(?:^|:)0(?::0)+(?=:|$)/g)];
  const longest = runs.toSorted((one, other) => other[0].length - one[0].length)[0];
  if (longest === undefined) return text;
  return `${text.slice(0, longest.index)}::${text.slice(longest.index + longest[0].length).replace(/^:/, "")}`;
}

/** Whether `text` has the form `http://host:port` or `https://host:port`, in printable ASCII. */
export function isServerUrl(text: string): boolean {
  return /^https?:\/\/[\w.:%[\]-]{1,260}:\d{1,5}$/.test(text);
}

export function isLoopbackAddress(address: Address): boolean {
  return /^(127\.[\d.]+|\[::1\]):\d+$/.test(placeOf(address));
}

/** Whether only this machine can reach a listener on `host`. */
export function isLoopbackHost(host: string): boolean {
  return isLoopbackAddress({ host, port: 0 });
}

/** Whether the host is an address that is valid only on one network segment: 169.254.0.0/16 or fe80::/10. */
export function isLinkLocalHost(host: string): boolean {
  return /^(169\.254\.\d+\.\d+$|fe[89ab][\da-f]:)/i.test(host);
}

export function isLocalhost(host: string): boolean {
  return withoutFinalDot(host.toLowerCase()) === "localhost";
}
