import type { Prng } from "../../../src/env/prng.ts";
import { drawIncident } from "./draw-incident.ts";
import type { Incident, IncidentKind, Plan } from "./plan.ts";

/** The parts of a world that go beyond a fixed cluster with a log that only grows. */
export interface Extras {
  /** Machines that are not members yet. */
  readonly spares: number;
  readonly kinds: readonly IncidentKind[];
  /** The number of incidents of these kinds. */
  readonly count: number;
  readonly limits: Partial<Plan["limits"]>;
  readonly prng: Prng;
}

const memberKinds: readonly IncidentKind[] = ["join", "join", "remove", "replace", "replace-all", "wipe"];
/** Mistakes of people, and changes of addresses. */
const carelessKinds: readonly IncidentKind[] = ["mistake", "mistake", "swap", "move", "reuse"];
const needingSpares = new Set<IncidentKind>([...memberKinds, "mistake", "reuse"]);
/** A larger cluster has no new kinds of majorities, and takes more time. */
const machinesMax = 9;

/**
 * Draws what was added to the simulator later: log compaction, changes of the members, transfers of the leadership, and
 * connections that break again and again. Each of these is in a part of the runs. A random stream of its own keeps the
 * rest of a world unchanged.
 */
export function drawExtras(
  prng: Prng,
  founders: number,
  wanted: readonly IncidentKind[] | undefined,
): Extras {
  const isChanging = wanted?.some((kind) => needingSpares.has(kind)) ?? prng.chance(2, 5);
  const spares = isChanging ? Math.min(machinesMax - founders, prng.int(1, founders + 1)) : 0;
  const kinds: IncidentKind[] = [];
  if (isChanging) kinds.push(...memberKinds.filter(() => prng.chance(1, 2)), "join");
  if (prng.chance(1, 3)) kinds.push("transfer");
  if (prng.chance(1, 5)) kinds.push("flap");
  const isCompacting = prng.chance(3, 5);
  if (isCompacting && prng.chance(1, 2)) kinds.push("lag-crash", "lag-crash");
  const limits: Partial<Plan["limits"]> = {
    agreementEntries: prng.pick([0, 4, 16, 64]),
    ...(isCompacting && {
      logTailEntries: prng.pick([0, 3, 20, 100]),
      logTailBytes: prng.pick([0, 500, 4000, 1 << 20]),
      memtableBytes: prng.pick([300, 300, 600, 2000]),
      segmentBytes: prng.pick([1024, 2048, 4096]),
    }),
  };
  // Drawn last, so that the rest of a world does not change.
  const careless = prng.chance(1, 2) ? carelessKinds.filter(() => prng.chance(1, 2)) : [];
  if (isChanging) kinds.push(...careless, ...careless);
  else kinds.push(...careless.filter((kind) => !needingSpares.has(kind)));
  const count = kinds.length === 0 || wanted !== undefined ? 0 : prng.int(2, 8);
  return { spares, kinds, count, limits, prng };
}

export function withExtras(plan: Plan, { spares, kinds, count, limits, prng }: Extras): Plan {
  let sparesLeft = spares;
  const extra: Incident[] = [];
  for (let made = 0; made < count; made++) {
    const atMs = prng.int(0, plan.faultsMs);
    const picked = prng.pick(kinds);
    // No address may change while the founders still look for each other.
    const kind = picked === "reuse" && plan.isFormationDisturbed ? "replace" : picked;
    const incident = drawIncident(prng, kind, plan.machines.length, plan.clients.length);
    const sparesTaken = { join: 1, replace: 1, reuse: 1, "replace-all": plan.founders, remove: 0 }[kind];
    if (sparesTaken === undefined) extra.push({ atMs, ...incident });
    // A change needs a spare machine for each new member, and some seconds before the operator stops.
    else if (sparesTaken === 0 || sparesLeft > 0) extra.push({ atMs: Math.floor(atMs / 2), ...incident });
    sparesLeft -= sparesTaken ?? 0;
  }
  const incidents = [...plan.incidents, ...extra].sort((a, b) => a.atMs - b.atMs);
  return { ...plan, incidents, limits: { ...plan.limits, ...limits } };
}

export function withReservations(plan: Plan, prng: Prng): Plan {
  if (!plan.incidents.some(({ kind }) => kind === "join")) return plan;
  return { ...plan, reservations: prng.pick(["by address", "by URL"] as const) };
}
