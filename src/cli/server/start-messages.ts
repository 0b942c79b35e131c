/** What a starting server tells the person who has started it. */
import { existsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type Address, formatAddress, isAnyHost } from "../../address/address.ts";
import type { Logger, ServerConfig } from "../../config/config.ts";
import { shellWord } from "../../lib/text.ts";
import type { KVServer } from "../../server/kv-server.ts";
import type { ServerSource } from "./server-file.ts";

const pauseStepMs = 10;
const pauseMsMax = 1_000;

/** Warns if the same file was probably started from its own directory before, so that its data lies there. */
export function directoryWarnings({ path, generate }: ServerSource, { dataDir }: ServerConfig): string[] {
  if (path === undefined || generate !== undefined) return [];
  const beside = resolve(dirname(path), dataDir);
  if (existsSync(dataDir) || !existsSync(beside)) return [];
  return [
    `The data directory ${JSON.stringify(resolve(dataDir))} is new, but another one exists beside the configuration. ` +
      "A relative dataDir depends on the working directory. " +
      `To use the existing data, restart with dataDir: ${JSON.stringify(beside)}`,
  ];
}

/** Logs one line when the server first answers requests. The timer does not keep a stopped server's process alive. */
export async function announceReady(server: KVServer, config: ServerConfig, log: Logger): Promise<void> {
  let isStopped = false;
  void server.stopped.then(() => {
    isStopped = true;
  });
  for (let pauseMs = pauseStepMs; !isStopped; pauseMs += pauseStepMs) {
    if (server.monitor.isWorking) return log("info", readyLine(server, config));
    await sleep(Math.min(pauseMs, pauseMsMax), undefined, { ref: false });
  }
}

function readyLine({ address, dataDir }: KVServer, { http, tls }: ServerConfig): string {
  const reachable = ({ host, port }: Address): string =>
    formatAddress({ host: isAnyHost(host) ? address.host : host, port });
  const connect = [
    `kvraft repl -e ${shellWord(address.clientAddress ?? formatAddress(address))}`,
    ...(tls ? ["--cacert CA_FILE"] : []),
    ...(tls?.clientAuth === "required" ? ["--cert CERT_FILE --key KEY_FILE"] : []),
  ];
  return [
    `ready: data in ${JSON.stringify(resolve(dataDir))}`,
    ...(http ? [`console at ${tls ? "https" : "http"}://${reachable(http.listen)}`] : []),
    `connect with: ${connect.join(" ")}`,
  ].join(", ");
}
