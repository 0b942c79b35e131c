import type { ServerConfig } from "../../config/config.ts";
import type { HttpSettings } from "../../config/http-settings.ts";
import { realEnv } from "../../env/real-env.ts";
import { HttpServer } from "../../http/http-server.ts";
import { formatAddress } from "../../lib/address.ts";
import type { KVServer } from "../../server/kv-server.ts";
import type { HttpHost } from "../../service/port-host.ts";
import { buildOfProgram } from "../version.ts";

/**
 * Opens the HTTP port of a running server. The port closes when the server stops. Throws KvraftError if the port
 * cannot be opened.
 */
export function openHttpPort(
  server: KVServer,
  { http, limits, timings }: Pick<ServerConfig, "limits" | "timings"> & { readonly http: HttpSettings },
  log: HttpHost["log"],
  env: HttpHost["env"] = realEnv(),
): HttpServer {
  const { gateway, monitor, address } = server;
  const port = new HttpServer({
    env,
    limits,
    log,
    address,
    timings,
    services: gateway,
    monitor,
    settings: http,
    tls: server.security.tls,
    build: buildOfProgram(),
  });
  server.closeAtStop(() => port.close());
  const protocol = server.security.tls ? "HTTPS" : "HTTP";
  log(
    "info",
    `serves ${protocol} on ${formatAddress(http.listen)}, for up to ${gateway.connectionsMax} connections`,
  );
  return port;
}
