import { formatListenUrls } from "../../address/listen-url.ts";
import type { ServerConfig } from "../../config/config.ts";
import { defaultEtcd } from "../../config/defaults.ts";
import { EtcdPort } from "../../protocols/etcd/etcd-port.ts";
import type { EtcdHost } from "../../service/port-host.ts";
import type { KVServer } from "../kv-server.ts";
import { portHostOf } from "./port-host-of.ts";

/**
 * Starts etcd's API for a running server, and opens the port of `etcd.listen`, if there is one. Both end when the server
 * stops. Throws KvraftError if the port cannot be opened.
 */
export function openEtcdPort(
  server: KVServer,
  { etcd, ...config }: Pick<ServerConfig, "limits" | "timings" | "dialect" | "etcd">,
  log: EtcdHost["log"],
  env: EtcdHost["env"],
): EtcdPort {
  const port = new EtcdPort({ ...portHostOf(server, config), settings: etcd ?? defaultEtcd, env, log });
  server.closeAtStop(
    () => port.close(),
    () => port.drain(),
  );
  if (!etcd?.listen.length) return port;
  const most = server.services.connectionsMaxOf("etcd");
  const how =
    server.security.tls === undefined || etcd.listen.some(({ isTls }) => isTls === false) ? "" : " with TLS";
  log("info", `serves etcd's API${how} on ${formatListenUrls(etcd.listen)}, for up to ${most} connections`);
  return port;
}
