/** What a starting server tells the person who has started it. */
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type Address, formatAddress, isAnyHost } from "../../address/address.ts";
import type { Logger, ServerConfig } from "../../config/config.ts";
import { shellPath, shellWord } from "../../lib/text.ts";
import type { KVServer } from "../../server/kv-server.ts";

const pauseStepMs = 10;
const pauseMsMax = 1_000;

/** Logs one line when the server first answers requests. The timer does not keep a stopped server's process alive. */
export async function announceReady(
  server: KVServer,
  config: ServerConfig,
  path: string | undefined,
  log: Logger,
): Promise<void> {
  let isStopped = false;
  void server.stopped.then(() => {
    isStopped = true;
  });
  for (let pauseMs = pauseStepMs; !isStopped; pauseMs += pauseStepMs) {
    if (server.monitor.isWorking) {
      return log("info", readyLine(server, config, path));
    }
    await sleep(Math.min(pauseMs, pauseMsMax), undefined, { ref: false });
  }
}

function readyLine(server: KVServer, config: ServerConfig, path: string | undefined): string {
  const { listen, http, tls, secure } = config;
  const { address, dataDir } = server;
  const own = formatAddress(certifiedAddress(server, address, listen ?? address) ?? address);
  const file = path === undefined ? [] : ["-c", shellPath(resolve(path))];
  const flags = secure
    ? file
    : [
        `-e ${shellWord(address.clientAddress ?? own)}`,
        ...(tls ? ["--cacert CA_FILE"] : []),
        ...(tls?.clientAuth === "required" ? ["--cert CERT_FILE --key KEY_FILE"] : []),
      ];
  return [
    `ready: data in ${JSON.stringify(resolve(dataDir))}`,
    ...(http ? [consoleText(server, http.listen, server.security.httpTls !== undefined)] : []),
    `console with${secure ? " the key" : ""}: ${["kvraft console", ...flags].join(" ")}`,
    `connect with: ${["kvraft repl", ...flags].join(" ")}`,
  ].join(", ");
}

function consoleText(server: KVServer, listen: Address, isTls: boolean): string {
  const usual = { host: isAnyHost(listen.host) ? server.address.host : listen.host, port: listen.port };
  const certified = isTls ? certifiedAddress(server, usual, listen) : usual;
  if (certified === undefined)
    return `console on port ${listen.port} (browsers need a name that the certificate has, and it lacks ${usual.host})`;
  return `console at ${isTls ? "https" : "http"}://${formatAddress(certified)}`;
}

/**
 * Returns `usual`, unless the server's certificate does not name its host. Then returns another address of the listener
 * `listen` that the certificate names, or undefined.
 */
function certifiedAddress(server: KVServer, usual: Address, listen: Address): Address | undefined {
  const certificate = server.security.tls?.context.own;
  if (certificate === undefined || certificate.covers(usual.host)) return usual;
  const ips = server.ipsOf(listen);
  const isHeard = (ip: string): boolean => ips.includes(ip) || ips.some(isAnyHost);
  const ownIps = server.ipsOf(server.address);
  const host = [
    ...(ownIps.some(isHeard) ? [server.address.host] : []),
    ...[...ips, ...ownIps].filter((ip) => isHeard(ip) && !isAnyHost(ip)),
    ...(isHeard("127.0.0.1") ? ["127.0.0.1", "localhost"] : []),
  ].find((each) => certificate.covers(each));
  return host === undefined ? undefined : { host, port: usual.port };
}
