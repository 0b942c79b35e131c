import type { MetricsSettings } from "../../config/config.ts";
import type { PortHost } from "../../service/port-host.ts";
import { HttpError } from "../http1/http-error.ts";
import { HttpListener } from "../http1/http-listener.ts";
import { IterationBudget } from "../http1/iteration-budget.ts";
import type { HttpRequestHead } from "../http1/request-head.ts";
import { type HttpResponse, jsonResponse } from "../http1/response.ts";
import { type Probed, probeMethods, probePages } from "./transport/probe-pages.ts";

const heldBytesMax = 16 * 1024 * 1024;

/** Opens the listener for probes and metrics. It needs no login, so it has no route to a key, a user or the console. */
export function openMetricsPort(
  host: PortHost<MetricsSettings>,
  readiness: Probed["readiness"],
): HttpListener {
  const { env, settings, tls, services, log } = host;
  const turns = new IterationBudget(env.clock);
  const answer = async ({ method, path, query, headers }: HttpRequestHead): Promise<HttpResponse> => {
    const page = probePages.get(path);
    if (page === undefined)
      throw new HttpError(404, "NoPath", `This port has only ${[...probePages.keys()].join(", ")}`);
    if (!probeMethods.includes(method))
      return jsonResponse({ message: "Method Not Allowed" }, 405, { Allow: probeMethods.join(", ") });
    return page({ host, readiness, turns }, new URLSearchParams(query), headers.get("accept"));
  };
  const limits = { share: services.shareOf("metrics"), bytesMax: heldBytesMax, ledger: services.ledger };
  return new HttpListener({
    env,
    urls: settings.listen,
    tls,
    turns,
    ...limits,
    answer,
    answered: () => {},
    log,
  });
}
