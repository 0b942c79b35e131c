/** The host names on which a server listens. */
import {
  type Address,
  formatAddress,
  isIp,
  isLinkLocalHost,
  isLocalhost,
  isLoopbackHost,
} from "../../address/address.ts";
import { tcpUrlsOf } from "../../address/listen-url.ts";
import { type Logger, peerAddressOf, type ServerConfig } from "../../config/config.ts";
import type { Env } from "../../env/env.ts";
import { lookUpAddresses } from "../../env/net/resolver.ts";
import { listenUrlsOf } from "../server-ports.ts";

/** Looks up the names of all ports. Call it before the node starts, because a lookup may hold a thread that syncs files. */
export async function lookUpOwnNames(
  { net }: Env,
  config: ServerConfig,
  signal?: AbortSignal,
): Promise<void> {
  const { host } = config.servers[config.me]!;
  const isShared = config.servers.filter((server) => server.host === host).length > 1;
  // A silent name server must not delay a stop.
  const stopped = new Promise((_, reject) => signal?.addEventListener("abort", () => reject(signal.reason)));
  await Promise.race([
    net.ownNames?.lookUp(tcpUrlsOf(listenUrlsOf(config)), isShared ? [host] : []),
    stopped,
  ]);
}

/**
 * Warns if the server listens on a name that leads nowhere from the machines of `others`, as a host's own name on Debian.
 */
export async function warnOfLocalName(
  { net }: Env,
  config: ServerConfig,
  others: readonly Address[],
  log: Logger,
): Promise<void> {
  const own = config.servers[config.me]!;
  const setting = own.peerPort === undefined ? "listen" : "peerListen";
  if (config[setting] !== undefined || config.etcd?.nativeClients || isIp(own.host)) return;
  const address = peerAddressOf(own);
  const ips = net.ownNames?.addressesOf(address) ?? [];
  if (ips.length === 0 || !ips.every((ip) => isLoopbackHost(ip) || isLinkLocalHost(ip))) return;
  for (const other of others) {
    if (other.host === own.host || !(await isRemote(other.host))) continue;
    const any = formatAddress({ host: other.host.includes(":") ? "::" : "0.0.0.0", port: address.port });
    const remedy = isLocalhost(own.host)
      ? "give this server an address in servers that the other machines can reach"
      : `set ${setting}: "${any}", or give the name this machine's network address in /etc/hosts`;
    return log(
      "warn",
      `Other machines, such as ${other.host}, cannot reach this server: here the name ${own.host} leads only to ` +
        `${ips.join(", ")}, a ${ips.every(isLoopbackHost) ? "loopback" : "link-local"} address; ${remedy}`,
    );
  }
}

/** A name that is unknown here counts as remote: its machine may not have started yet. */
async function isRemote(host: string): Promise<boolean> {
  if (isIp(host) || isLocalhost(host)) return !isLoopbackHost(host) && !isLinkLocalHost(host);
  const ips = await lookUpAddresses(host).addresses.catch(() => undefined);
  return ips === undefined || !ips.every(isLoopbackHost);
}
