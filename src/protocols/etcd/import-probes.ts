import type { MetricsSettings } from "../../config/config.ts";
import type { Env } from "../../env/env.ts";
import { HttpListener, type HttpListenerOptions } from "../http1/http-listener.ts";
import { IterationBudget } from "../http1/iteration-budget.ts";
import type { HttpRequestHead } from "../http1/request-head.ts";
import { type HttpResponse, jsonResponse } from "../http1/response.ts";

const heldBytesMax = 1024 * 1024;

/**
 * Answers health probes during an import of etcd's data, which a failed liveness probe would restart from the beginning. The
 * certificates are not loaded yet, so URLs with TLS stay closed.
 */
export function openImportProbes(
  env: Env,
  { listen, connections }: MetricsSettings,
  log: HttpListenerOptions["log"],
): HttpListener {
  return new HttpListener({
    env,
    urls: listen.filter(({ isTls }) => !isTls),
    tls: undefined,
    turns: new IterationBudget(env.clock),
    share: { max: () => connections },
    bytesMax: heldBytesMax,
    answer,
    answered: () => {},
    log,
  });
}

async function answer({ path, query }: HttpRequestHead): Promise<HttpResponse> {
  if (path === "/livez" || path === "/livez/serializable_read")
    return { status: 200, headers: { "Content-Type": "text/plain; charset=utf-8" }, body: "ok\n" };
  if (path === "/health" && new URLSearchParams(query).get("serializable") === "true")
    return jsonResponse({ health: "true", reason: "" });
  return jsonResponse({ health: "false", reason: "This server is importing the data of etcd" }, 503);
}
