import { checkLineOf } from "../../../api/conditions.ts";
import { abridged } from "../../../lib/text.ts";
import { HttpError } from "../../http1/http-error.ts";
import { type HttpResponse, jsonResponse } from "../../http1/response.ts";
import { serverOf } from "../http-host.ts";
import type { ApiCall, Route } from "./route.ts";

const questions = {
  live: "whether this server works or needs a restart",
  ready: "whether this server can answer requests",
};

export const healthRoutes: readonly Route[] = [
  ...(["live", "ready"] as const).flatMap((kind): Route[] => {
    const all: Route = {
      method: "GET",
      path: `/${kind}z`,
      name: kind,
      summary: `Check ${questions[kind]}`,
      query: ["verbose", "exclude"],
      responses: { 200: "text/plain", 503: "text/plain" },
      isProbe: true,
      isPublic: true,
      counts: "nothing",
      answer: (call) => probe(kind, call),
    };
    return [
      all,
      {
        ...all,
        path: `${all.path}/{check}`,
        name: `${kind}Check`,
        summary: `Run one check of ${all.path}${kind === "ready" ? '. "primary" also runs all others' : ""}`,
      },
    ];
  }),
  {
    method: "GET",
    path: "/metrics",
    name: "metrics",
    summary: "Read the metrics, in the text format of Prometheus or as OpenMetrics",
    responses: { 200: "text/plain" },
    counts: "nothing",
    answer: async ({ host, headers, turns }) => {
      const { contentType, body } = await turns.run(() =>
        serverOf(host).monitor.scrape(headers.get("accept")?.slice(0, 1024)),
      );
      return { status: 200, headers: { "Content-Type": contentType }, body };
    },
  },
  {
    method: "GET",
    path: "/v1/figures",
    name: "figures",
    summary:
      "Count and time the requests of all members since their starts, and tell the size of this member",
    responses: { 200: "Figures" },
    answer: async ({ host }) => jsonResponse(await host.figures()),
  },
];

/** Answers a liveness or readiness probe. The body lists checks in the format of Kubernetes, such as `[+]name ok`. */
function probe(kind: "live" | "ready", { host, given, headers }: ApiCall): HttpResponse {
  const isPrimary = kind === "ready" && given.check === "primary";
  const all = serverOf(host).monitor.checks(isPrimary ? "primary" : kind);
  const wanted = isPrimary ? undefined : given.check;
  const excluded = given.exclude?.split(",") ?? [];
  const unknown = [wanted, ...excluded].find(
    (name) => name !== undefined && !all.some((check) => check.name === name),
  );
  if (unknown !== undefined) {
    const names = all.map(({ name }) => name).join(", ");
    const text = `There is no check ${JSON.stringify(abridged(unknown))}; wanted one of ${names}`;
    throw new HttpError(404, "NoPath", text);
  }
  const preferred = /(?:^|,) *exclude *= *"?([\w-]+)/i.exec(headers.get("prefer") ?? "")?.[1];
  const checks = all.filter(
    ({ name }) => name === (wanted ?? name) && name !== preferred && !excluded.includes(name),
  );
  const passes = checks.every(({ isOk }) => isOk);
  const lines = checks.filter(({ isOk }) => given.verbose || !isOk).map(checkLineOf);
  return {
    status: passes ? 200 : 503,
    headers: { "Content-Type": "text/plain; charset=utf-8", ...(!passes && { "Retry-After": "1" }) },
    body: `${lines.join("")}${passes ? "ok" : `not ${kind}`}\n`,
  };
}
