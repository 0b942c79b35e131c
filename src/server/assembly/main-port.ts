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

const grpcPaths = /^\/(etcdserverpb|v3lockpb|v3electionpb|grpc\.health\.v1)\./;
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

/** A proxy has sent gRPC over HTTP/1.1. gRPC reads status 503 as Unavailable, and tries again. */
function grpcNeedsHttp2(): HttpError {
  const text = "gRPC needs HTTP/2; this member is not ready, or a proxy does not offer it h2";
  return new HttpError(503, "ErrWrongLeader", text, "not-done");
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
    if (etcd !== undefined && grpcPaths.test(head.path)) throw grpcNeedsHttp2();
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
    ...(etcd && { serveHttp2: (...given) => etcd.serveOnMainPort(...given) }),
  });
  monitor.portOpened("main", listener);
  server.acceptHttp({
    alpn: () => etcd?.alpn ?? ["http/1.1"],
    // A proxy would keep a connection that got HTTP/1.1 only because the member was not ready, and send gRPC over it.
    accept: (socket, problem, alpn) =>
      listener.adopt(socket, problem, socket.protocol === "http/1.1" && alpn[1] === "h2"),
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
