import type { Prng } from "../../../src/env/prng.ts";
import { drawIncident, drawOrder } from "./draw-incident.ts";
import type { Incident, IncidentKind, Plan } from "./plan.ts";

const companions: readonly IncidentKind[] = [
  "kill",
  "stop",
  "power-cut",
  "pause",
  "isolate",
  "clog",
  "reset",
  "wipe",
];
/** The steps at which a server proposes, accepts, withdraws, forms or claims. */
const moments = ["rename data/identity", "rename data/identity", "rename data/log"];
/** Enough for a majority to wait, to withdraw a proposal, and to form another one. */
const faultsMs = 22_000;

/** Returns a world in which a majority may form the cluster, while founders are late, cut off, or crash at its steps. */
export function withLateFounders(plan: Plan, prng: Prng): Plan {
  const { founders } = plan;
  const drawn = (kind: IncidentKind, atMs: number, more = {}): Incident => ({
    atMs,
    ...drawIncident(prng, kind, founders, plan.clients.length),
    ...more,
  });
  const some = (most: number, draw: () => Incident) => Array.from({ length: prng.int(0, most) }, draw);
  const long = () => ({ forMs: prng.int(5000, 16_000) });
  const late = drawOrder(prng, founders).slice(0, prng.int(0, founders >> 1));
  const startsMs = plan.machines.map((_, place) =>
    late.includes(place) ? prng.int(4500, 18_000) : prng.int(0, 400),
  );
  const crash = () => {
    const target = prng.int(0, founders - 1);
    return drawn(prng.pick(["power-cut-at", "crash-twice"]), startsMs[target] + 1, {
      target,
      text: prng.pick(moments),
      operations: prng.int(0, 1),
      ...(prng.chance(1, 2) && long()),
    });
  };
  const half = drawOrder(prng, founders).slice(0, founders >> 1);
  const incidents = [
    // Each of the first two places then takes itself for the lowest.
    ...some(1, () => drawn("broken-link", 0, { from: 0, to: 1, ...long() })),
    ...some(1, () => drawn("partition", prng.pick([0, 0, prng.int(200, 900), prng.int(5000, 7000)]), long())),
    ...(prng.chance(1, 4)
      ? [drawn("partition", 0, { side: half, direction: "both", forMs: prng.int(12_000, 20_000) })]
      : []),
    ...some(3, crash),
    ...some(6, () => drawn(prng.pick(companions), prng.int(0, faultsMs))),
  ];
  const stretch = faultsMs / plan.faultsMs;
  return {
    ...plan,
    startsMs,
    faultsMs,
    clients: plan.clients.map((client) => ({
      ...client,
      thinkMsMax: Math.round(client.thinkMsMax * stretch),
    })),
    incidents: incidents.sort((a, b) => a.atMs - b.atMs),
    isFormationDisturbed: true,
    ...(prng.chance(1, 2) && { peerPort: 6001, reservations: "by URL" }),
  };
}
