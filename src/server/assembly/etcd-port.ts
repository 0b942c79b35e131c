import { formatListenUrls } from "../../address/listen-url.ts";
import type { EtcdSettings, ServerConfig } from "../../config/config.ts";
import { EtcdPort } from "../../protocols/etcd/etcd-port.ts";
import type { EtcdHost } from "../../service/port-host.ts";
import type { KVServer } from "../kv-server.ts";
import { portHostOf } from "./port-host-of.ts";

/** Opens the etcd port of a running server. It closes when the server stops. Throws KvraftError if it cannot be opened. */
export function openEtcdPort(
  server: KVServer,
  { etcd, ...config }: Pick<ServerConfig, "limits" | "timings" | "dialect"> & { readonly etcd: EtcdSettings },
  log: EtcdHost["log"],
  env: EtcdHost["env"],
): EtcdPort {
  const port = new EtcdPort({ ...portHostOf(server, config), settings: etcd, env, log });
  server.closeAtStop(
    () => port.close(),
    () => port.drain(),
  );
  const most = server.services.connectionsMaxOf("etcd");
  const how =
    server.security.tls === undefined || etcd.listen.some(({ isTls }) => isTls === false) ? "" : " with TLS";
  log("info", `serves etcd's API${how} on ${formatListenUrls(etcd.listen)}, for up to ${most} connections`);
  return port;
}
