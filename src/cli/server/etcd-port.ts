import type { ServerConfig } from "../../config/config.ts";
import type { EtcdSettings } from "../../config/etcd-settings.ts";
import { realEnv } from "../../env/real-env.ts";
import { EtcdPort } from "../../etcd/etcd-port.ts";
import { formatAddress } from "../../lib/address.ts";
import type { KVServer } from "../../server/kv-server.ts";
import type { EtcdHost } from "../../service/port-host.ts";
import { buildOfProgram } from "../version.ts";

/** Opens the etcd port of a running server. It closes when the server stops. Throws KvraftError if it cannot be opened. */
export function openEtcdPort(
  server: KVServer,
  { etcd, limits, timings }: Pick<ServerConfig, "limits" | "timings"> & { readonly etcd: EtcdSettings },
  log: EtcdHost["log"],
  env: EtcdHost["env"] = realEnv(),
): EtcdPort {
  const { gateway, monitor, address } = server;
  const { tls } = server.security;
  const port = new EtcdPort({
    env,
    settings: etcd,
    tls,
    limits,
    timings,
    log,
    build: buildOfProgram(),
    services: gateway,
    monitor,
    address,
  });
  server.closeAtStop(
    () => port.close(),
    () => port.drain(),
  );
  const how = tls === undefined ? "" : " with TLS";
  log(
    "info",
    `serves etcd's API${how} on ${formatAddress(etcd.listen)}, for up to ${gateway.connectionsMaxOf("etcd")} connections`,
  );
  return port;
}
