/** The ports of a server, none of which may overlap another. */
import { type Address, formatAddress, isAnyHost, isLocalhost, placeOf } from "../address/address.ts";
import { formatListenUrl, type ListenUrl, tcpUrlsOf } from "../address/listen-url.ts";
import {
  type EtcdSettings,
  type HttpSettings,
  type ListedServer,
  type MetricsSettings,
  peerAddressOf,
  type ServerConfig,
} from "./config.ts";
import { checkSection, readSection } from "./setting.ts";
import { serverSettings } from "./settings.ts";
import type { Mapping } from "./yaml-mapping.ts";

const metricsConnections = 64;

/** `own` is the server's entry in `servers`, or undefined if `servers` or `me` is invalid. */
export function readPorts(
  file: Mapping,
  listen: Address | undefined,
  [peerListen, ...more]: readonly Address[],
  own: ListedServer | undefined,
  areForPeers: boolean,
  hasTls: boolean,
  hasEtcdOnMainPort: boolean,
): Pick<ServerConfig, "listen" | "peerListen" | "morePeerListen" | "http" | "etcd" | "metrics"> {
  const peerAddress = own && (areForPeers || own.peerPort !== undefined) ? peerAddressOf(own) : undefined;
  if (peerListen !== undefined && own !== undefined && peerAddress === undefined) {
    const wanted = "a peerPort of this server in servers, where the others find it, or no peerListen";
    file.refuse("peerListen", "it without a peerPort", wanted);
  }
  const taken = [areForPeers ? [] : (listen ?? own ?? []), peerListen ?? peerAddress ?? [], more].flat();
  const http = readHttp(file, taken);
  const etcd = readEtcd(file, taken, hasTls, hasEtcdOnMainPort);
  const metrics = readMetrics(file, taken, hasTls);
  return {
    ...(http && { http }),
    ...(etcd && { etcd }),
    ...(metrics && { metrics }),
    ...(own && isElsewhere(listen, own) && { listen }),
    ...(peerAddress && isElsewhere(peerListen, peerAddress) && { peerListen }),
    ...(more.length > 0 && { morePeerListen: more }),
  };
}

function readHttp(file: Mapping, taken: Address[]): HttpSettings | undefined {
  const [from, { keys }] = [file.mapping("http"), serverSettings.http];
  const { listen, ...values } = readSection(from, keys);
  if (!from.has("listen") && checkSection(from, keys))
    from.refuse("listen", "nothing", "HOST:PORT, such as 127.0.0.1:8001");
  if (listen === undefined) return undefined;
  if (taken.some((address) => overlaps(address, listen)))
    from.refuse(
      "listen",
      formatAddress(listen),
      "a port that this server does not use for clients or members",
    );
  taken.push(listen);
  return { listen, hosts: [], ...values };
}

function readEtcd(
  file: Mapping,
  taken: Address[],
  hasTls: boolean,
  isOnMainPort: boolean,
): EtcdSettings | undefined {
  const [from, { keys }] = [file.mapping("etcd"), serverSettings.etcd];
  const { listen, ...values } = readSection(from, keys);
  const lacksPort = !from.has("listen") && checkSection(from, keys);
  if (lacksPort && (!isOnMainPort || ["httpListen", "connections"].some((key) => from.has(key))))
    from.refuse("listen", "nothing", "HOST:PORT, such as 127.0.0.1:2379");
  take(from, "listen", taken, hasTls, listen);
  take(from, "httpListen", taken, hasTls, values.httpListen);
  if (values.walDir !== undefined && !values.importDataDir)
    from.refuse("walDir", values.walDir, "it only with etcd.importDataDir");
  return lacksPort ? { listen: [], ...values } : listen && { listen, ...values };
}

function readMetrics(file: Mapping, taken: Address[], hasTls: boolean): MetricsSettings | undefined {
  const from = file.mapping("metrics");
  const values = readSection(from, serverSettings.metrics.keys);
  take(from, "listen", taken, hasTls, values.listen);
  const listen = values.listen?.map((url) => ({ isTls: false, ...url }));
  return listen && { ...values, listen, connections: metricsConnections };
}

/** Checks the URLs of the setting `key`, and adds them to `taken`. */
function take(
  from: Mapping,
  key: string,
  taken: Address[],
  hasTls: boolean,
  urls: readonly ListenUrl[] = [],
): void {
  for (const url of urls)
    if (url.isTls && !hasTls) from.refuse(key, formatListenUrl(url), "the setting tls beside it");
  const own = tcpUrlsOf(urls);
  for (const [at, url] of own.entries()) {
    // The same address may appear twice, once with http and once with https.
    const earlier = own.slice(0, at).filter((other) => placeOf(other) !== placeOf(url));
    if ([...taken, ...earlier].some((address) => overlaps(address, url)))
      from.refuse(key, formatListenUrl(url), "a port that this server does not use otherwise");
  }
  taken.push(...own);
}

function overlaps(a: Address, b: Address): boolean {
  return placeOf(a) === placeOf(b) || (a.port === b.port && (isAnyHost(a.host) || isAnyHost(b.host)));
}

/** `placeOf` equates localhost with 127.0.0.1, but a listener on localhost also takes ::1. */
function isElsewhere(listen: Address | undefined, own: Address): listen is Address {
  if (listen === undefined) return false;
  return placeOf(listen) !== placeOf(own) || isLocalhost(listen.host) !== isLocalhost(own.host);
}
