import { HttpError } from "../port/http-error.ts";
import { type HttpResponse, jsonResponse } from "../port/response.ts";
import type { Calls } from "./calls.ts";
import { code, ownError } from "./errors.ts";
import type { EtcdHost } from "./etcd-host.ts";
import { answerJson, errorResponse, type PlainRequest } from "./json-gateway.ts";
import { methodsByRoute } from "./methods.ts";
import { apiVersion, clusterVersion } from "./version.ts";

export type { PlainRequest };

/** Answers what is not gRPC: the JSON gateway, the version and the health checks. */
export async function answerPlain(calls: Calls, request: PlainRequest): Promise<HttpResponse> {
  const { path, method: verb } = request;
  const method = methodsByRoute.get(/^\/v3(?:beta)?\/(.*)$/s.exec(path)?.[1] ?? "");
  const page = pages.get(path);
  if (method === undefined && page === undefined)
    return errorResponse(ownError(code.notFound, "no such path; etcd's API is below /v3/"));
  const allowed = method === undefined ? ["GET", "HEAD"] : ["POST"];
  if (!allowed.includes(verb))
    return jsonResponse({ code: code.unimplemented, message: "Method Not Allowed" }, 405, {
      Allow: allowed.join(", "),
    });
  if (page !== undefined) return page(calls.host, new URLSearchParams(request.query));
  // Any web page can make a browser post to a port on loopback.
  if (request.header("origin") !== undefined)
    return errorResponse(
      ownError(code.permissionDenied, "web pages may not use etcd's API; use kvraft's HTTP port"),
    );
  try {
    return await answerJson(calls, method!, request);
  } catch (error) {
    if (!(error instanceof HttpError)) throw error;
    return errorResponse(
      ownError(error.status === 413 ? code.resourceExhausted : code.invalidArgument, error.message),
    );
  }
}

type Page = (host: EtcdHost, query: URLSearchParams) => HttpResponse;

const pages: ReadonlyMap<string, Page> = new Map<string, Page>([
  [
    "/version",
    ({ version }) =>
      jsonResponse({
        etcdserver: apiVersion,
        etcdcluster: clusterVersion,
        storage: clusterVersion,
        kvraft: version,
      }),
  ],
  ["/health", health],
  ["/livez", (host, query) => checksPage(host, "live", query)],
  ["/readyz", (host, query) => checksPage(host, "ready", query)],
]);

function health({ monitor }: EtcdHost, query: URLSearchParams): HttpResponse {
  const failed = monitor
    .checks(query.get("serializable") === "true" ? "live" : "ready")
    .find(({ isOk }) => !isOk);
  return jsonResponse(
    { health: `${failed === undefined}`, reason: failed?.reason ?? "" },
    failed === undefined ? 200 : 503,
  );
}

function checksPage({ monitor }: EtcdHost, kind: "live" | "ready", query: URLSearchParams): HttpResponse {
  const checks = monitor.checks(kind).filter(({ name }) => !query.getAll("exclude").includes(name));
  const isOk = checks.every((check) => check.isOk);
  const lines = checks.map(({ name, isOk, reason }) =>
    isOk ? `[+]${name} ok\n` : `[-]${name} failed: ${reason}\n`,
  );
  const body = (query.has("verbose") || !isOk ? lines.join("") : "") + (isOk ? "ok\n" : "");
  return { status: isOk ? 200 : 503, headers: { "Content-Type": "text/plain; charset=utf-8" }, body };
}
