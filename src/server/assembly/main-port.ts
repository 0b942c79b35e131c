import type { HttpSettings, ServerConfig } from "../../config/config.ts";
import { mainPortProtocolsOf } from "../../config/main-port.ts";
import type { EtcdPort } from "../../protocols/etcd/etcd-port.ts";
import { versionFieldsOf } from "../../protocols/etcd/version.ts";
import { HttpApi } from "../../protocols/http/http-api.ts";
import { ServerHost } from "../../protocols/http/server-host.ts";
import { HttpError } from "../../protocols/http1/http-error.ts";
import { HttpListener, type HttpListenerOptions } from "../../protocols/http1/http-listener.ts";
import { IterationBudget } from "../../protocols/http1/iteration-budget.ts";
import type { HttpPortHost } from "../../service/port-host.ts";
import type { KVServer } from "../kv-server.ts";
import { portHostOf } from "./port-host-of.ts";

const etcdPaths = /^\/(v3(beta)?\/|health$)/;

/** An open server without the setting `http` has the guards of an HTTP port on loopback. */
function httpSettingsOf({
  http,
  secure,
  listen,
  servers,
  me,
  limits,
}: ServerConfig): HttpSettings | undefined {
  if (http !== undefined || secure) return http;
  return { listen: listen ?? servers[me]!, hosts: [], allowWrites: false, connections: limits.connections };
}

function httpIsOff(): HttpError {
  const text = "This port does not serve the HTTP API; add http to the server's setting protocols";
  return new HttpError(404, "NoPath", text);
}

/** Lets the main port speak HTTP and etcd's API, as far as the configuration allows each. */
export function extendMainPort(
  server: KVServer,
  config: ServerConfig,
  etcdPort: EtcdPort | undefined,
  log: HttpPortHost["log"],
  env: HttpPortHost["env"],
): void {
  const protocols = mainPortProtocolsOf(config);
  const etcd = protocols.includes("etcd") ? etcdPort : undefined;
  const host = { ...portHostOf(server, config), settings: httpSettingsOf(config), env, log };
  const { services, monitor, limits, tls } = host;
  const build = { ...host.build, ...(etcd && versionFieldsOf(host.build)) };
  const turns = new IterationBudget(env.clock);
  const http = protocols.includes("http")
    ? new HttpApi(new ServerHost({ ...host, build }, "main"), turns)
    : undefined;
  const answer: HttpListenerOptions["answer"] = (head, exchange) => {
    if (http !== undefined && (etcd === undefined || !etcdPaths.test(head.path)))
      return http.answer(head, exchange);
    if (head.path.startsWith("/v1/")) throw httpIsOff();
    // etcd's page of metrics needs no login.
    if (head.path === "/metrics")
      throw new HttpError(404, "NoPath", "This port has no metrics; use the setting metrics.listen");
    return etcd!.answerOnMainPort(head, exchange);
  };
  const listener = new HttpListener({
    env,
    log,
    tls,
    urls: [],
    turns,
    share: services.shareOf("main"),
    bytesMax: limits.clientBytes,
    ledger: services.ledger,
    answer,
    answered: (status) => monitor.portAnswered("http", status),
    ...(etcd && { serveHttp2: (stream, refusal) => etcd.serveOnMainPort(stream, refusal) }),
  });
  monitor.portOpened("main", listener);
  // gRPC offers only h2, so all other clients get HTTP/1.1.
  server.acceptHttp({
    alpn: etcd === undefined ? ["http/1.1"] : ["http/1.1", "h2"],
    accept: (socket, problem) => listener.adopt(socket, problem),
  });
  server.closeAtStop(
    () => {
      http?.close();
      return listener.close();
    },
    async () => listener.stopAccepting(),
  );
  const titles = protocols.map((name) => (name === "etcd" ? "etcd's API" : tls ? "HTTPS" : "HTTP"));
  const most = services.connectionsMaxOf("main");
  log("info", `serves ${titles.join(" and ")} on the main port, for up to ${most} connections`);
}
