/** Validates the arguments for creating a client, so that a mistake throws at once and not in some later call. */

import { type Address, formatAddress, parseAddress, splitServers } from "../../address/address.ts";
import { startOfText, withoutPasswords } from "../../lib/text.ts";
import { ClientEnd } from "../../rpc/client-end.ts";

/** Returns `given`. Throws TypeError unless it is a list of at least one ClientEnd (the connection to one server). */
export function checkEnds(given: readonly ClientEnd[]): readonly ClientEnd[] {
  const isList = Array.isArray(given) && given.length > 0 && given.every((end) => end instanceof ClientEnd);
  if (isList) return given;
  throw new TypeError(
    `Cannot make a client of ${shown(given)}: wanted a list with at least one end, for example ` +
      "clientEndsOf([{host, port}]) or getClientEnds(path)",
  );
}

/** Returns a time limit in ms. Infinity means no limit. Throws TypeError when `given` is not a number above 0. */
export function checkTimeout(given: number): number {
  if (typeof given === "number" && given > 0) return given;
  throw new TypeError(`Cannot use ${shown(given)} as timeoutMs: wanted a number of milliseconds above 0`);
}

/** The servers of a cluster: a URL such as `kvraft://db1:5001,db2:5001`, the same without `kvraft://`, or a list. */
export type GivenServers = string | readonly (Address | string)[];

/** Returns the addresses of the servers. Throws TypeError when one of them is not valid. */
export function checkServers(given: GivenServers): Address[] {
  if (Array.isArray(given)) return given.map(checkAddress);
  if (typeof given !== "string")
    throw new TypeError(
      `Cannot use ${shown(given)} as servers: wanted a URL such as ${exampleUrl}, or a list of addresses`,
    );
  // A URL with "@" may contain a password. Keep it out of the error message, which may be logged.
  if (given.includes("@"))
    throw new TypeError(
      `Cannot use a URL with a user or a password: wanted a URL such as ${exampleUrl}; give it to makeKVClient`,
    );
  return [...new Set(splitServers(given))].map(checkAddress);
}

const exampleUrl = "kvraft://db1:5001,db2:5001";

/** Returns the address. Throws TypeError unless `given` is a valid `{host, port}` or `"host:port"`. */
export function checkAddress(given: Address | string): Address {
  if (typeof given === "string") return addressOfText(given);
  const { host, port } = given ?? {};
  const address = typeof host === "string" ? parseAddress(formatAddress({ host, port })) : undefined;
  if (address !== undefined && typeof port === "number") return address;
  throw new TypeError(
    `Cannot make an end of host ${shown(host)} and port ${shown(port)}: wanted the name of a host or its IP address, ` +
      "without brackets, and a port from 1 to 65535",
  );
}

function addressOfText(given: string): Address {
  const address = parseAddress(given);
  if (address !== undefined) return address;
  throw new TypeError(
    `Cannot use ${shown(given)} as the address of a server: wanted host:port, for example db1:5001 or [::1]:5001; ` +
      `a URL looks like ${exampleUrl}, and getClientEnds reads a configuration file`,
  );
}

export function checkClusterId(given: string | undefined): string | undefined {
  if (given === undefined || /^[0-9a-f]{16}$/i.test(given)) return given?.toLowerCase();
  throw new TypeError(`Cannot make a client: clusterId is ${shown(given)}, wanted 16 hexadecimal digits`);
}

export function shown(given: unknown): string {
  const text = withoutPasswords(typeof given === "string" ? JSON.stringify(given) : String(given));
  return text.length <= 80 ? text : `${startOfText(text, 80)}...`;
}
