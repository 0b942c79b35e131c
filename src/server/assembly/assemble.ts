/** The one place that puts a server together. It loads the code of a port, of backups or of tracing only if that is set. */

import type { Address } from "../../address/address.ts";
import { tcpUrlsOf } from "../../address/listen-url.ts";
import type { ServerConfig } from "../../config/config.ts";
import { isNamedLoopback, refuseOpenPorts } from "../../config/exposure.ts";
import { mainPortProtocolsOf } from "../../config/main-port.ts";
import { bcrypt } from "../../env/crypto/passwords.ts";
import type { Env } from "../../env/env.ts";
import { realEnv } from "../../env/real-env.ts";
import type { KeyFile } from "../../env/storage/backup-keys.ts";
import { advice, worded } from "../../lib/advice.ts";
import { isCorruption } from "../../lib/corrupt-file.ts";
import { inDialect, KvraftError } from "../../lib/error.ts";
import { holdsData, isFlat } from "../../offline/layout.ts";
import { followMemberIndex, refuseSibling } from "../../offline/member-index.ts";
import { KVServer, type KVServerOptions } from "../kv-server.ts";
import { listenUrlsOf } from "../server-ports.ts";
import { withStandbyServers } from "../standby-url.ts";
import { checkDirectory, prepareDirectory } from "../start/data-directory.ts";
import { lookUpOwnNames, warnOfLocalName } from "../start/own-names.ts";
import { checkSecurity } from "../start/preflight.ts";
import { warnOfShortList } from "../start/start-report.ts";
import { portHostOf } from "./port-host-of.ts";

/**
 * Logged when a start finds corruption. The error itself advises replacing the member, which needs a working cluster, so
 * this text says what to do if the data directory is the last copy.
 */
const lastCopyAdvice =
  "The data directory is corrupt, or it was copied while its server ran, so that its files are of different moments. Keep " +
  "it if no cluster has its data: --force-new-cluster takes a copy whose log only ends too early. Otherwise " +
  "restore a snapshot";

/** Resolves when all ports listen. If a part cannot start, stops the others, and rejects with a KvraftError. */
export async function assembleServer(
  parsed: ServerConfig,
  options: KVServerOptions,
  stopsPreparing?: AbortSignal,
): Promise<KVServer> {
  const given = withStandbyServers(parsed);
  const { env = realEnv(), log = () => {} } = options;
  let config = withDirectory(given, given.dataDir);
  try {
    await lookUpOwnNames(env, config, stopsPreparing);
    checkExposure(env, config);
    const keys = await checkBackups(config);
    config = withDirectory(given, await prepareDirectory(env, config, log, stopsPreparing));
    await refuseSibling(env, config);
    return await startParts(config, { ...options, env, log }, keys, stopsPreparing);
  } catch (error) {
    throw error instanceof KvraftError ? inDialect(error, config.dialect) : error;
  }
}

function checkExposure({ disk, net }: Env, config: ServerConfig): void {
  const ipsOf = (address: Address) => net.ownNames?.addressesOf(address) ?? [];
  refuseOpenPorts(config, () => holdsData(disk, config.dataDir), ipsOf);
}

function withDirectory(config: ServerConfig, dataDir: string): ServerConfig {
  return {
    ...config,
    dataDir,
    ...(config.etcd?.dialect && { dialect: isFlat(dataDir) ? "etcdFlat" : "etcd" }),
  };
}

async function startParts(
  config: ServerConfig,
  options: KVServerOptions & Required<Pick<KVServerOptions, "env" | "log">>,
  keys: KeyFile | undefined,
  stopsPreparing: AbortSignal | undefined,
): Promise<KVServer> {
  const { env, log } = options;
  const { http, etcd, metrics, tracing, backup, bcryptCost, dialect } = config;
  await signOwnCertificates(env, config);
  // All code is loaded first, so that the server cannot stop between the starts of its parts.
  const httpPort = http && (await import("./http-port.ts"));
  const onMainPort = mainPortProtocolsOf(config);
  const etcdPort = etcd || onMainPort.includes("etcd") ? await import("./etcd-port.ts") : undefined;
  const mainPort = onMainPort.length > 0 ? await import("./main-port.ts") : undefined;
  const metricsPort = metrics && (await import("../../protocols/etcd/metrics-port.ts"));
  const tracer = tracing?.endpoint && (await import("../tracing/server-tracer.ts"));
  const backups = backup && (await import("./backups.ts"));
  const source = config.standby?.kind === "etcd" && (await import("../../standby/etcd/etcd-source.ts"));
  const own: typeof options = {
    ...(source && { openSource: (...given) => new source.EtcdSource(...given, config.dataDir) }),
    ...options,
    env: bcryptCost ? { ...env, passwords: bcrypt(bcryptCost) } : env,
  };
  let server: KVServer;
  let isForced = false;
  try {
    if (config.forceNewCluster)
      isForced = await (await import("../start/force.ts")).forceNewCluster(config, own, stopsPreparing);
    // A quorum recovery takes any member's directory, at any index and address, so it comes first.
    await followMemberIndex(env, config, isForced);
    server = KVServer.start(config, own);
  } catch (error) {
    if (isCorruption(error)) log("warn", lastCopyAdvice);
    throw error;
  }
  try {
    if (tracing?.endpoint) {
      const host = { ...portHostOf(server, config), settings: tracing, env, log };
      server.monitor.tracer = new tracer!.ServerTracer(host, tracing.endpoint);
    }
    if (http)
      opening("the setting http.listen", () => httpPort!.openHttpPort(server, { ...config, http }, log, env));
    const port =
      etcdPort &&
      opening(worded(advice.etcdListen, dialect), () => etcdPort.openEtcdPort(server, config, log, env));
    mainPort?.extendMainPort(server, config, port, log, env);
    if (metrics) {
      const host = { ...portHostOf(server, config), settings: metrics, env, log };
      const listener = opening(worded(advice.metricsListen, dialect), () =>
        metricsPort!.openMetricsPort(host, port?.readiness ?? server.monitor),
      );
      server.closeAtStop(() => listener.close());
    }
    if (backup) backups!.startBackups(server, { config, settings: backup, keys: keys!, isForced, log, env });
  } catch (error) {
    await server.stop();
    throw error;
  }
  void warnOfLocalName(env, config, server.otherServers, log);
  return server;
}

/** Rejects with a KvraftError if a file or directory of the settings cannot be used. Starts and changes nothing. */
export async function checkServer(
  config: ServerConfig,
  log: NonNullable<KVServerOptions["log"]>,
): Promise<void> {
  const env = realEnv();
  await env.net.ownNames?.lookUp(tcpUrlsOf(listenUrlsOf(config)).filter(isNamedLoopback), []);
  checkExposure(env, config);
  withStandbyServers(config);
  try {
    await checkDirectory(env.disk, config);
  } catch (error) {
    // Report only errors about the directory's content: the user who checks a configuration may lack the server's file
    // permissions.
    if (!(error instanceof KvraftError) || error.code === "FORMAT" || error.code === "IDENTITY") throw error;
  }
  await checkBackups(config);
  checkSecurity(env, config, { log });
  warnOfShortList(config, log);
}

async function signOwnCertificates(
  { disk }: Env,
  { tls, peerTls, dataDir, servers, me, etcd }: ServerConfig,
): Promise<void> {
  const hosts = [servers[me]!, ...tcpUrlsOf(etcd?.listen), ...tcpUrlsOf(etcd?.httpListen)].map(
    ({ host }) => host,
  );
  for (const files of [tls, peerTls]) {
    if (files?.selfSignedMs === undefined) continue;
    // Create the data directory first, because the self-signed certificate may be stored in it.
    disk.createFolder(dataDir, "private");
    const { keepSelfSigned } = await import("../../env/crypto/self-signed.ts");
    await keepSelfSigned(files, [...new Set([...hosts, "localhost", "127.0.0.1"])], files.selfSignedMs);
  }
}

/** Returns the keys of the backups, if the server makes any. */
async function checkBackups({ backup, dataDir }: ServerConfig): Promise<KeyFile | undefined> {
  return backup && (await import("./backups.ts")).checkBackupSettings(backup, dataDir);
}

function opening<Port>(setting: string, open: () => Port): Port {
  try {
    return open();
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    throw new KvraftError(error.code, `${error.message} (${setting})`);
  }
}
