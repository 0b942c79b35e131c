import { formatAddress } from "../../address/address.ts";
import type { HttpSettings, ServerConfig } from "../../config/config.ts";
import { HttpServer } from "../../protocols/http/http-server.ts";
import type { HttpPortHost } from "../../service/port-host.ts";
import type { KVServer } from "../kv-server.ts";
import { portHostOf } from "./port-host-of.ts";

/**
 * Opens the HTTP port of a running server. The port closes when the server stops. Throws KvraftError if the port
 * cannot be opened.
 */
export function openHttpPort(
  server: KVServer,
  { http, ...config }: Pick<ServerConfig, "limits" | "timings"> & { readonly http: HttpSettings },
  log: HttpPortHost["log"],
  env: HttpPortHost["env"],
): HttpServer {
  const tls = server.security.httpTls;
  const port = new HttpServer({ ...portHostOf(server, config), tls, settings: http, env, log });
  server.closeAtStop(() => port.close());
  const protocol = tls ? "HTTPS" : "HTTP";
  log(
    "info",
    `serves ${protocol} on ${formatAddress(http.listen)}, for up to ${server.services.connectionsMaxOf("http")} connections`,
  );
  return port;
}
