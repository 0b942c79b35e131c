import { type HttpResponse, jsonResponse } from "../../port/response.ts";
import type { TurnBudget } from "../../port/turn-budget.ts";
import type { PortHost, PortMonitor } from "../../service/port-host.ts";
import { membersOverQuota } from "../admin/maintenance-methods.ts";

export interface Probed {
  readonly host: PortHost<unknown>;
  readonly readiness: Pick<PortMonitor, "checks">;
  readonly turns: TurnBudget;
}

type ProbePage = (
  probed: Probed,
  query: URLSearchParams,
  accept: string | undefined,
) => HttpResponse | Promise<HttpResponse>;

/** etcd's metrics and health checks, by their paths. */
export const probePages: ReadonlyMap<string, ProbePage> = new Map<string, ProbePage>([
  ["/metrics", metrics],
  ["/health", health],
  ["/livez", (probed, query) => checksPage(probed, "live", query)],
  ["/readyz", (probed, query) => checksPage(probed, "ready", query)],
]);

/** A probe waits at most this many ms for the other members. */
const peersMsMax = 250;

async function metrics(
  { host, turns }: Probed,
  _: unknown,
  accept: string | undefined,
): Promise<HttpResponse> {
  const { contentType, body } = await turns.run(() => host.monitor.scrape(accept?.slice(0, 1024), true));
  return { status: 200, headers: { "Content-Type": contentType }, body };
}

async function health({ host, readiness }: Probed, query: URLSearchParams): Promise<HttpResponse> {
  const failed = readiness
    .checks(query.get("serializable") === "true" ? "live" : "ready")
    .find(({ isOk }) => !isOk);
  const hasAlarm = !query.getAll("exclude").includes("NOSPACE") && (await isFull(host));
  const reason = hasAlarm ? "ALARM NOSPACE" : (failed?.reason ?? "");
  return jsonResponse({ health: `${reason === ""}`, reason }, reason === "" ? 200 : 503);
}

/** As in etcd, the alarm of one member shows on all. */
async function isFull(host: Probed["host"]): Promise<boolean> {
  if (host.services.member === undefined) return false;
  const { quota } = host.services.parts;
  if (quota.isExceeded || quota.bytesMax === 0) return quota.isExceeded;
  const late = new Promise<[]>((resolve) => host.env.clock.after(peersMsMax, () => resolve([])));
  return (await Promise.race([membersOverQuota(host).catch(() => []), late])).length > 0;
}

function checksPage({ readiness }: Probed, kind: "live" | "ready", query: URLSearchParams): HttpResponse {
  const checks = readiness.checks(kind).filter(({ name }) => !query.getAll("exclude").includes(name));
  const isOk = checks.every((check) => check.isOk);
  const lines = checks.map(({ name, isOk, reason }) =>
    isOk ? `[+]${name} ok\n` : `[-]${name} failed: ${reason}\n`,
  );
  const body = (query.has("verbose") || !isOk ? lines.join("") : "") + (isOk ? "ok\n" : "");
  return { status: isOk ? 200 : 503, headers: { "Content-Type": "text/plain; charset=utf-8" }, body };
}
