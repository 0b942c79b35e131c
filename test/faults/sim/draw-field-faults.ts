import { defaultHistory } from "../../../src/config/defaults.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { drawIncident } from "./draw-incident.ts";
import type { Incident, IncidentKind, Plan } from "./plan.ts";

const kinds: readonly IncidentKind[] = ["silence", "silence", "client-silence", "total-silence", "lost-name"];

/**
 * Adds faults of real networks, names, disks and people to some of the worlds. They are drawn from a random stream of
 * their own, so that the rest of a world does not change.
 */
export function withFieldFaults(plan: Plan, prng: Prng): Plan {
  if (!prng.chance(1, 3)) return plan;
  if (prng.chance(1, 6)) return withLaggards(plan, prng);
  const own = kinds.filter(() => prng.chance(1, 2));
  const faults: Incident[] = [];
  const drawn = (kind: IncidentKind): Incident => {
    const atMs = prng.int(0, plan.faultsMs);
    return { atMs, ...drawIncident(prng, kind, plan.machines.length, plan.clients.length) };
  };
  for (let left = own.length === 0 ? 0 : prng.int(1, 5); left > 0; left--) faults.push(drawn(prng.pick(own)));
  const isCareless = prng.chance(1, 10);
  for (let left = isCareless ? prng.int(2, 6) : 0; left > 0; left--) faults.push(drawn("bit-rot"));
  const incidents = [...plan.incidents, ...faults].sort((a, b) => a.atMs - b.atMs);
  return { ...plan, incidents, isCareless, lastSilence: drawLastSilence(prng) };
}

function drawLastSilence(prng: Prng): Plan["lastSilence"] {
  if (!prng.chance(1, 2)) return undefined;
  const between = prng.pick(["machines", "clients", "all"] as const);
  return { between, forMs: prng.pick([prng.int(500, 5000), prng.int(5000, 40_000)]) };
}

/**
 * Returns a world whose nodes only lag, one after the other, and whose logs are short. This is necessary for an event
 * that needs three accidents in a row: see `lag-handover`. The history is long, because a node that compacts it writes its
 * store to the disk. Then no log is longer than a snapshot.
 */
export function withLaggards(plan: Plan, prng: Prng): Plan {
  const { machines, clients, faultsMs, limits } = plan;
  const incidents: Incident[] = [];
  for (let atMs = 300; atMs < faultsMs - 1000; atMs += 3000)
    incidents.push({ atMs, ...drawIncident(prng, "lag-handover", machines.length, clients.length) });
  const logTailEntries = prng.pick([0, 3, 20]);
  const short = { logTailEntries, logTailBytes: 4000, memtableBytes: 600, segmentBytes: 1024 };
  return { ...plan, incidents, history: defaultHistory, limits: { ...limits, ...short } };
}

/** Adds faults that let heartbeats pass. The values become so large that some of them fall into a hole. */
export function withFlawedLinks(plan: Plan, prng: Prng): Plan {
  // The members that must recognise a copy of a directory have to be present.
  if (plan.incidents.some(({ kind }) => kind === "set-back" || kind === "copy-beside")) return plan;
  const flaws = Array.from({ length: prng.int(1, 3) }, (): Incident => {
    const kind = prng.pick(["mtu-hole", "throttle", "firewall"] as const);
    const atMs = prng.int(0, plan.faultsMs / 2);
    return { atMs, ...drawIncident(prng, kind, plan.machines.length, plan.clients.length) };
  });
  const incidents = [...plan.incidents, ...flaws].sort((a, b) => a.atMs - b.atMs);
  return { ...plan, incidents, valueBytesMax: Math.max(plan.valueBytesMax, prng.pick([600, 4000])) };
}
