import { type Address, placeOf } from "../lib/address.ts";
import { formatListenUrl, type ListenUrl, parseListenUrl, tcpUrlsOf } from "../lib/listen-url.ts";
import { overlaps } from "./http-settings.ts";
import { parseListenAddress, readItems } from "./scalars.ts";
import type { Mapping } from "./yaml-mapping.ts";

/** The listener for probes and metrics. */
export interface MetricsSettings {
  readonly listen: readonly ListenUrl[];
  readonly connections: number;
}

const metricsConnections = 64;

/** Reads the key `listen` of a section: addresses or URLs. `taken` lists the other addresses of the server. */
export function readListenUrls(
  from: Mapping,
  example: string,
  taken: readonly Address[],
  hasTls: boolean,
  key = "listen",
): ListenUrl[] | undefined {
  const wanted = `HOST:PORT, such as ${example}, or URLs with http, https, unix or unixs`;
  const urls = readItems<ListenUrl>(
    from,
    key,
    wanted,
    (text) => parseListenUrl(text) ?? parseListenAddress(text),
  );
  const refuse = (url: ListenUrl, instead: string): void =>
    from.problems.add(from.lineOf(key), from.pathOf(key), formatListenUrl(url), instead);
  for (const url of urls ?? []) if (url.isTls && !hasTls) refuse(url, "the setting tls beside it");
  for (const [at, url] of tcpUrlsOf(urls).entries()) {
    // Check for overlaps with earlier URLs. The same address may appear twice, once with http and once with https.
    const earlier = tcpUrlsOf(urls)
      .slice(0, at)
      .filter((other) => placeOf(other) !== placeOf(url));
    if ([...taken, ...earlier].some((address) => overlaps(address, url)))
      refuse(url, "a port that this server does not use otherwise");
  }
  return urls;
}

export function readMetrics(
  file: Mapping,
  taken: readonly Address[],
  hasTls: boolean,
): MetricsSettings | undefined {
  const from = file.mapping("metrics");
  from.allowOnly(["listen"], { port: "listen" });
  const urls = readListenUrls(from, "127.0.0.1:2381", taken, hasTls);
  return urls && { listen: urls.map((url) => ({ isTls: false, ...url })), connections: metricsConnections };
}
