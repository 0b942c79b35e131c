/** The checks of a configuration that a command has found by itself. */
import { existsSync, lstatSync, readFileSync, statSync } from "node:fs";
import { hostname } from "node:os";
import { type Address, isLoopbackAddress, placeOf } from "../address/address.ts";
import type { ServerConfig } from "../config/config.ts";
import { isNamedLoopback } from "../config/exposure.ts";
import { placesOfHost } from "../config/own-place.ts";
import { ownIps } from "../env/net/own-ips.ts";

/**
 * Returns why a configuration that nobody has named must not be used, or undefined. Another user's file, or that user's
 * link, could send the command's values to that user's servers.
 */
export function problemOfOwner(path: string): string | undefined {
  const other = [lstatSync, statSync]
    .map((stat) => stat(path, { throwIfNoEntry: false })?.uid ?? 0)
    .find((uid) => uid !== 0 && uid !== process.getuid?.() && uid !== serviceUid());
  return other === undefined ? undefined : `it belongs to another user (uid ${other})`;
}

export function isBrokenLink(path: string): boolean {
  try {
    return lstatSync(path).isSymbolicLink() && !existsSync(path);
  } catch {
    return false;
  }
}

export function problemOfMachine(servers: ServerConfig["servers"]): string | undefined {
  return ownServersOf(servers).length > 0 ? undefined : "it lists only other machines";
}

/** Whether `address` may be a server of this configuration, also under a longer name or another address of this machine. */
export function mayList(
  servers: ServerConfig["servers"],
  listen: Address | undefined,
  address: Address,
): boolean {
  const withPort = servers.filter(({ port }) => port === address.port);
  if (withPort.some((server) => placeOf(server) === placeOf(address))) return true;
  if (placesOfHost(withPort, address.host, () => []).length > 0) return true;
  const isServedHere =
    listen === undefined ? ownServersOf(withPort).length > 0 : listen.port === address.port;
  return isServedHere && ownServersOf([address]).length > 0;
}

function ownServersOf(servers: ServerConfig["servers"]): ServerConfig["servers"] {
  const places = placesOfHost(servers, hostname(), ownIps);
  return servers.filter(
    (server, place) => places.includes(place) || isLoopbackAddress(server) || isNamedLoopback(server),
  );
}

function serviceUid(): number {
  return Number(/^kvraft:[^:]*:(\d+):/m.exec(readFileSync("/etc/passwd", "utf8"))?.[1]);
}
