import { HttpError } from "../../port/http-error.ts";
import { type HttpResponse, jsonResponse } from "../../port/response.ts";
import type { EtcdHost } from "../../service/port-host.ts";
import { membersOverQuota } from "../admin/maintenance-methods.ts";
import type { Calls } from "../calls.ts";
import { code, ownError } from "../errors.ts";
import { methodsByRoute } from "../methods.ts";
import { apiVersion, clusterVersion } from "../version.ts";
import { errorResponse, type PlainRequest } from "./plain-request.ts";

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
  if (page !== undefined) return page(calls, new URLSearchParams(request.query));
  // Any web page can make a browser post to a port on loopback.
  if (request.header("origin") !== undefined)
    return errorResponse(
      ownError(code.permissionDenied, "web pages may not use etcd's API; use kvraft's HTTP port"),
    );
  try {
    const { answerJson } = await import("./json-gateway.ts");
    return await answerJson(calls, method!, request);
  } catch (error) {
    if (!(error instanceof HttpError)) throw error;
    return errorResponse(
      ownError(error.status === 413 ? code.resourceExhausted : code.invalidArgument, error.message),
    );
  }
}

type Page = (calls: Calls, query: URLSearchParams) => HttpResponse | Promise<HttpResponse>;

const pages: ReadonlyMap<string, Page> = new Map<string, Page>([
  [
    "/version",
    ({
      host: {
        build: { version },
      },
    }) =>
      jsonResponse({
        etcdserver: apiVersion,
        etcdcluster: clusterVersion,
        storage: clusterVersion,
        kvraft: version,
      }),
  ],
  ["/health", health],
  ["/livez", (calls, query) => checksPage(calls, "live", query)],
  ["/readyz", (calls, query) => checksPage(calls, "ready", query)],
]);

/** A probe waits at most this many ms for the other members. */
const peersMsMax = 250;

async function health({ host, readiness }: Calls, query: URLSearchParams): Promise<HttpResponse> {
  const failed = readiness
    .checks(query.get("serializable") === "true" ? "live" : "ready")
    .find(({ isOk }) => !isOk);
  const hasAlarm = !query.getAll("exclude").includes("NOSPACE") && (await isFull(host));
  const reason = hasAlarm ? "ALARM NOSPACE" : (failed?.reason ?? "");
  return jsonResponse({ health: `${reason === ""}`, reason }, reason === "" ? 200 : 503);
}

/** As in etcd, the alarm of one member shows on all. */
async function isFull(host: EtcdHost): Promise<boolean> {
  if (host.services.member === undefined) return false;
  const { quota } = host.services.parts;
  if (quota.isExceeded || quota.bytesMax === 0) return quota.isExceeded;
  const late = new Promise<[]>((resolve) => host.env.clock.after(peersMsMax, () => resolve([])));
  return (await Promise.race([membersOverQuota(host).catch(() => []), late])).length > 0;
}

function checksPage({ readiness }: Calls, kind: "live" | "ready", query: URLSearchParams): HttpResponse {
  const checks = readiness.checks(kind).filter(({ name }) => !query.getAll("exclude").includes(name));
  const isOk = checks.every((check) => check.isOk);
  const lines = checks.map(({ name, isOk, reason }) =>
    isOk ? `[+]${name} ok\n` : `[-]${name} failed: ${reason}\n`,
  );
  const body = (query.has("verbose") || !isOk ? lines.join("") : "") + (isOk ? "ok\n" : "");
  return { status: isOk ? 200 : 503, headers: { "Content-Type": "text/plain; charset=utf-8" }, body };
}
