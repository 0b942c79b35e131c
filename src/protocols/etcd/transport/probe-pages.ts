import { alarmsOf, checkLineOf, type HealthCheck } from "../../../api/conditions.ts";
import { withTimeout } from "../../../env/tasks/waits.ts";
import { isListedAsLearner } from "../../../service/members/listed-role.ts";
import type { PortHost, PortMonitor } from "../../../service/port-host.ts";
import type { IterationBudget } from "../../http1/iteration-budget.ts";
import { type HttpResponse, jsonResponse } from "../../http1/response.ts";
import { membersOverQuota } from "../admin/maintenance-methods.ts";

export interface Probed {
  readonly host: PortHost<unknown>;
  readonly readiness: Pick<PortMonitor, "checks">;
  readonly turns: IterationBudget;
}

type ProbePage = (
  probed: Probed,
  query: URLSearchParams,
  accept: string | undefined,
) => HttpResponse | Promise<HttpResponse>;

type Kind = "live" | "ready";

/** Of kvraft's checks of /readyz, only these concern a serializable read. */
const localChecks = ["running", "member", "loop", "store"];
const etcdChecks: Readonly<Record<Kind, readonly string[]>> = {
  live: ["serializable_read"],
  ready: ["data_corruption", "serializable_read", "linearizable_read", "non_learner"],
};

/** etcd's metrics and health checks, by their paths. */
export const probePages: ReadonlyMap<string, ProbePage> = new Map<string, ProbePage>([
  ["/metrics", metrics],
  ["/health", health],
  ...pagesOf("live"),
  ...pagesOf("ready"),
  ["/readyz/primary", primary],
]);

export const probeMethods: readonly string[] = ["GET", "HEAD", "OPTIONS"];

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
  const kind = query.get("serializable") === "true" ? "live" : "ready";
  const failed = readiness.checks(kind).find(({ isOk }) => !isOk);
  const excluded = query.getAll("exclude");
  const alarms = alarmsOf(
    kind,
    host.monitor.conditions(),
    !excluded.includes("NOSPACE") && (await isFull(host)),
  );
  const alarm = alarms.find((name) => !excluded.includes(name));
  const lacksLeader = host.dialect !== undefined && failed?.name === "leader";
  const reason = alarm ? `ALARM ${alarm}` : lacksLeader ? "RAFT NO LEADER" : (failed?.reason ?? "");
  return jsonResponse({ health: `${reason === ""}`, reason }, reason === "" ? 200 : 503);
}

/** Whether any member is over its quota. As in etcd, one member's alarm NOSPACE shows on all members. */
async function isFull(host: Probed["host"]): Promise<boolean> {
  if (host.services.member === undefined) return false;
  const { quota } = host.services.requireMember();
  if (quota.isExceeded || quota.bytesMax === 0) return quota.isExceeded;
  const members = await withTimeout(host.env.clock, peersMsMax, membersOverQuota(host)).catch(() => []);
  return members !== undefined && members.length > 0;
}

function pagesOf(kind: Kind): [string, ProbePage][] {
  return [
    [`/${kind}z`, (probed, query) => checksPage(allChecks(probed, kind, query.getAll("exclude")), query)],
    ...etcdChecks[kind].map((name): [string, ProbePage] => [
      `/${kind}z/${name}`,
      ({ host, readiness }, query) =>
        checksPage([etcdCheck(host, kind, name, readiness.checks(kind))], query),
    ]),
  ];
}

/** Adds one check to those of this port's /readyz. */
function primary(probed: Probed, query: URLSearchParams): HttpResponse {
  const own = probed.readiness.checks("primary").filter(({ name }) => name === "primary");
  return checksPage([...allChecks(probed, "ready", query.getAll("exclude")), ...own], query);
}

/**
 * Returns the checks of a probe, without the `excluded` ones. A kvraft check is also dropped if all etcd checks that include
 * it are excluded.
 */
function allChecks({ host, readiness }: Probed, kind: Kind, excluded: readonly string[]): HealthCheck[] {
  const names = etcdChecks[kind].filter((name) => !excluded.includes(name));
  const own = readiness
    .checks(kind)
    .filter((check) => !excluded.includes(check.name) && names.some((name) => isPartOf(check, kind, name)));
  if (host.dialect === undefined) return own;
  return [...own, ...names.map((name) => etcdCheck(host, kind, name, own))];
}

/**
 * Whether a kvraft check counts towards etcd's check `etcdName`. None counts for `data_corruption`: a member whose state
 * diverges stops.
 */
function isPartOf(check: HealthCheck, kind: Kind, etcdName: string): boolean {
  if (etcdName === "serializable_read") return kind === "live" || localChecks.includes(check.name);
  return etcdName === "linearizable_read";
}

function etcdCheck(host: Probed["host"], kind: Kind, name: string, own: readonly HealthCheck[]): HealthCheck {
  if (name === "non_learner" && isLearner(host))
    return { name, isOk: false, reason: "not supported for learner" };
  const failed = own.find((check) => !check.isOk && isPartOf(check, kind, name));
  return { name, isOk: failed === undefined, reason: failed?.reason ?? "" };
}

function isLearner({ services }: Probed["host"]): boolean {
  const ownId = services.member?.nodeId;
  return (
    ownId !== undefined &&
    isListedAsLearner(services.requireMember().membership.list.find(({ nodeId }) => nodeId === ownId))
  );
}

function checksPage(checks: readonly HealthCheck[], query: URLSearchParams): HttpResponse {
  const isOk = checks.every((check) => check.isOk);
  const body = (query.has("verbose") || !isOk ? checks.map(checkLineOf).join("") : "") + (isOk ? "ok\n" : "");
  return { status: isOk ? 200 : 503, headers: { "Content-Type": "text/plain; charset=utf-8" }, body };
}
