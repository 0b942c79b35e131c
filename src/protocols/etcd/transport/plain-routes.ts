import { defaultGateway } from "../../../config/defaults.ts";
import { code, ownError } from "../../../etcd-format/errors.ts";
import { HttpError } from "../../http1/http-error.ts";
import { type HttpResponse, jsonResponse } from "../../http1/response.ts";
import type { Calls } from "../calls.ts";
import { methodsByRoute } from "../methods.ts";
import { versionFieldsOf } from "../version.ts";
import { errorResponse, type PlainRequest } from "./plain-request.ts";
import { probeMethods, probePages } from "./probe-pages.ts";

/** Answers what is not gRPC: the JSON gateway, the version, the metrics and the health checks. */
export async function answerPlain(calls: Calls, request: PlainRequest): Promise<HttpResponse> {
  const { path, method: verb } = request;
  if (!isForOwnHost(request, calls.host.settings.hosts)) {
    const text = "the request names an unknown host; add it to --host-whitelist (etcd.hosts), or use TLS";
    return { ...errorResponse(ownError(code.permissionDenied, text)), status: 421 };
  }
  // HAProxy checks with OPTIONS by default. etcd answers 200 whatever its health, but not before it serves clients.
  if (verb === "OPTIONS" && !/^\/(live|ready)z(\/|$)/.test(path))
    return { status: calls.readiness.isReady ? 200 : 503, headers: {}, body: "" };
  const method = methodsByRoute.get(/^\/v3(?:beta)?\/(.*)$/s.exec(path)?.[1] ?? "");
  if (method !== undefined && !(calls.host.settings.gateway ?? defaultGateway))
    return errorResponse(ownError(code.notFound, "the JSON gateway is turned off (etcd.gateway); use gRPC"));
  const page = pages.get(path);
  if (method === undefined && page === undefined)
    return errorResponse(ownError(code.notFound, "no such path; etcd's API is below /v3/"));
  const allowed = method === undefined ? probeMethods : ["POST"];
  if (!allowed.includes(verb))
    return jsonResponse({ code: code.unimplemented, message: "Method Not Allowed" }, 405, {
      Allow: allowed.join(", "),
    });
  if (page !== undefined) return page(calls, new URLSearchParams(request.query), request.header("accept"));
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

/** A web page can point its own name at this server. With TLS, the certificate stops that. */
function isForOwnHost(request: PlainRequest, hosts: readonly string[] | undefined): boolean {
  if (hosts === undefined || request.client.isEncrypted === true) return true;
  const authority = request.header("host") ?? "";
  return hosts.includes(
    authority
      .replace(/:\d*$/, "")
      .replace(/^\[(.*)\]$/, "$1")
      .toLowerCase(),
  );
}

type Page = (
  calls: Calls,
  query: URLSearchParams,
  accept: string | undefined,
) => HttpResponse | Promise<HttpResponse>;

const pages: ReadonlyMap<string, Page> = new Map<string, Page>([
  ["/version", ({ host }) => jsonResponse(versionFieldsOf(host.build))],
  ...probePages,
]);
