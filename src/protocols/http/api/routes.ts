import { HttpError, quoted } from "../../http1/http-error.ts";
import type { HttpRequestHead } from "../../http1/request-head.ts";
import { jsonResponse } from "../../http1/response.ts";
import { wrongMethod } from "../api-errors.ts";
import { changeRoutes } from "./change-routes.ts";
import { clusterRoutes } from "./cluster-routes.ts";
import { healthRoutes } from "./health-routes.ts";
import { keyRoutes } from "./key-routes.ts";
import { leaseRoutes } from "./lease-routes.ts";
import { listRoutes } from "./list-routes.ts";
import { lockRoutes } from "./lock-routes.ts";
import { openApiDocument } from "./open-api.ts";
import { pathPrefixOf } from "./path-prefix.ts";
import { rollbackRoute } from "./rollback-route.ts";
import type { Route } from "./route.ts";
import { userRoutes } from "./user-routes.ts";
import { watchRoute } from "./watch-route.ts";

export const routes: readonly Route[] = [
  ...keyRoutes,
  ...listRoutes,
  ...changeRoutes,
  rollbackRoute,
  watchRoute,
  ...leaseRoutes,
  ...lockRoutes,
  ...clusterRoutes,
  ...userRoutes,
  ...healthRoutes,
  {
    method: "GET",
    path: "/version",
    name: "version",
    summary: "Show the version of this server",
    responses: { 200: "Version" },
    isPublic: true,
    counts: "nothing",
    answer: ({ host }) => jsonResponse(host.build),
  },
  {
    method: "GET",
    path: "/openapi.json",
    name: "openApi",
    summary: "Describe this API",
    responses: { 200: "application/json" },
    isPublic: true,
    counts: "nothing",
    answer: (call) =>
      call.turns.run(() =>
        jsonResponse(openApiDocument(routes, call.host.build.version, pathPrefixOf(call))),
      ),
  },
];

const patterns = routes.map(({ path }) => {
  const source = path
    .replaceAll(".", "\\.")
    .replace(/\{(key|name)\}/, "(?<$1>.*)")
    .replaceAll(/\{(\w+)\}/g, "(?<$1>[^/]+)");
  return new RegExp(`^${source}$`);
});

/** Returns the route of a request, and the parameters in its path. Throws an HttpError if there is no such route. */
export function findRoute({ method, path }: HttpRequestHead): {
  route: Route;
  ofPath: Record<string, string>;
} {
  const allowed: string[] = [];
  for (const [at, route] of routes.entries()) {
    const match = patterns[at]!.exec(path);
    if (match === null) continue;
    allowed.push(...(route.method === "GET" ? ["GET", "HEAD"] : [route.method]));
    if (route.isProbe) allowed.push("OPTIONS");
    if (allowed.includes(method)) return { route, ofPath: match.groups ?? {} };
  }
  if (allowed.length === 0)
    throw new HttpError(404, "NoPath", `There is no path ${quoted(path)}; /openapi.json lists all paths`);
  throw wrongMethod(method, path, allowed);
}
