/** Lets a command that can read the configuration and the key of a secure server act as the key's holder. */
import { hostname } from "node:os";
import { type Address, isLoopbackAddress, placeOf } from "../address/address.ts";
import { isServerFile } from "../config/client-config.ts";
import type { ServerConfig } from "../config/config.ts";
import { isNamedLoopback } from "../config/exposure.ts";
import { GivenSettings } from "../config/given-settings.ts";
import { placesOfHost } from "../config/own-place.ts";
import { parseServerConfig } from "../config/server-config.ts";
import { readGivenFile } from "../env/disk/read-given-file.ts";
import { ownIps } from "../env/net/own-ips.ts";
import { KvraftError } from "../lib/error.ts";
import type { DialCredentials } from "../rpc/dial-credentials.ts";
import { ClusterKeyFiles } from "../server/security/cluster-key-files.ts";
import { DerivedTls } from "../server/security/derived-tls.ts";
import type { Context } from "./context.ts";
import { problemOfOwner } from "./file-owner.ts";

export interface KeyHolder {
  readonly credentials: DialCredentials;
  /** Returns the CAs that the keys give, as PEM text. */
  readonly exportCa: () => string;
  /** The setting `tls`, whose certificate other clients see in place of the derived one. */
  readonly ownTls: ServerConfig["tls"];
}

/** Returns the configuration if it is that of a server. `text` is undefined if variables give all of it. */
export function serverConfigOf(
  context: Context,
  text: string | undefined,
  path: string,
): ServerConfig | undefined {
  return text === undefined || isServerFile(text, path) ? readAsServerConfig(context, text, path) : undefined;
}

/** Also reads a file that has only `servers`, and so could be a client's. */
export function readAsServerConfig(context: Context, text: string | undefined, path: string): ServerConfig {
  // No setting that a command uses depends on `me`, and the file may be that of another machine.
  const given = new GivenSettings({ ...context.environment }, new Map([["me", "0"]]), "", context.homeDir);
  return parseServerConfig(text, path, given).config;
}

/** Returns why the file of a secure server must not be used unless it is named, or undefined. */
export function problemOfServerFile(path: string, config: ServerConfig): string | undefined {
  return (
    problemOfOwner(path) ??
    (ownServersOf(config.servers).length > 0 ? undefined : "it lists only other machines")
  );
}

/** Whether `address` may be a server of this configuration, also under a longer name or another address of this machine. */
export function mayList({ servers, listen }: ServerConfig, address: Address): boolean {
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

/** Throws a KvraftError (CONFIG) if a key cannot be read. */
export function keyHolderOf({ clusterKey = [], tls }: ServerConfig): KeyHolder {
  try {
    const random32 = (): number => crypto.getRandomValues(new Uint32Array(1))[0]!;
    const derived = new DerivedTls(new ClusterKeyFiles(clusterKey, readGivenFile, random32));
    return { credentials: derived.credentials, exportCa: () => derived.exportCa(), ownTls: tls };
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    throw new KvraftError(
      error.code,
      `${error.message}. Never let other users read the key: run this command as the server's user, ` +
        "set KVRAFT_URL, or give --user with --cacert",
    );
  }
}
