/** What a starting server tells the person who has started it. */
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type Address, formatAddress, isAnyHost, isLoopbackHost } from "../../address/address.ts";
import { tcpUrlsOf } from "../../address/listen-url.ts";
import type { Logger, ServerConfig } from "../../config/config.ts";
import { shellWord } from "../../lib/text.ts";
import type { KVServer } from "../../server/kv-server.ts";

const pauseStepMs = 10;
const pauseMsMax = 1_000;

/** Logs one line when the server first answers requests. The timer does not keep a stopped server's process alive. */
export async function announceReady(server: KVServer, config: ServerConfig, log: Logger): Promise<void> {
  let isStopped = false;
  void server.stopped.then(() => {
    isStopped = true;
  });
  for (let pauseMs = pauseStepMs; !isStopped; pauseMs += pauseStepMs) {
    if (server.monitor.isWorking) {
      // Only a member that has caught up knows whether authentication is enabled.
      if (!server.services.member?.authorizer.isEnabled) warnOfOpenPorts(server, config, log);
      return log("info", readyLine(server, config));
    }
    await sleep(Math.min(pauseMs, pauseMsMax), undefined, { ref: false });
  }
}

function warnOfOpenPorts(server: KVServer, { listen, http, etcd, tls }: ServerConfig, log: Logger): void {
  const ofEtcd = tcpUrlsOf([...(etcd?.listen ?? []), ...(etcd?.httpListen ?? [])]);
  const ports =
    tls?.clientAuth === "required"
      ? ofEtcd.filter(({ isTls }) => isTls === false)
      : [listen ?? server.address, ...(http ? [http.listen] : []), ...ofEtcd];
  const open = ports.filter((address) => !server.ipsOf(address).every(isLoopbackHost));
  if (open.length === 0) return;
  log(
    "warn",
    `Authentication is not enabled, and other machines can reach ${open.map(formatAddress).join(", ")}, so anybody ` +
      'there has access to all keys. See "kvraft help auth enable", or listen only on 127.0.0.1',
  );
}

function readyLine(server: KVServer, { listen, http, tls }: ServerConfig): string {
  const { address, dataDir } = server;
  const own = formatAddress(certifiedAddress(server, address, listen ?? address) ?? address);
  const connect = [
    `kvraft repl -e ${shellWord(address.clientAddress ?? own)}`,
    ...(tls ? ["--cacert CA_FILE"] : []),
    ...(tls?.clientAuth === "required" ? ["--cert CERT_FILE --key KEY_FILE"] : []),
  ];
  return [
    `ready: data in ${JSON.stringify(resolve(dataDir))}`,
    ...(http ? [consoleText(server, http.listen)] : []),
    `connect with: ${connect.join(" ")}`,
  ].join(", ");
}

function consoleText(server: KVServer, listen: Address): string {
  const usual = { host: isAnyHost(listen.host) ? server.address.host : listen.host, port: listen.port };
  const certified = certifiedAddress(server, usual, listen);
  if (certified === undefined)
    return `console on port ${listen.port} (browsers need a name that the certificate has, and it lacks ${usual.host})`;
  return `console at ${server.security.tls ? "https" : "http"}://${formatAddress(certified)}`;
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
