import type { Prng } from "../../../src/env/prng.ts";
import { drawIncident } from "./draw-incident.ts";
import type { Loss, LossKind } from "./losses.ts";
import type { Incident, IncidentKind, Plan } from "./plan.ts";

const usual: readonly LossKind[] = [
  "wipe",
  "wipe",
  "rot",
  "rot",
  "wipe-while-rejoining",
  "wipe-beside-partition",
  "two-rots",
  "crash-while-setting-aside",
  "old-volume",
];
const restarts: readonly IncidentKind[] = ["kill", "stop", "power-cut", "disk-full"];
const companions: readonly IncidentKind[] = [
  "pause",
  "partition",
  "isolate",
  "reset",
  "transfer",
  "disk-slow",
];

/** Returns a world of three to five servers with `rejoin`, in which directories are lost and no person changes the members. */
export function withLosses(plan: Plan, prng: Prng, wanted: readonly LossKind[] | undefined): Plan {
  const { faultsMs, founders } = plan;
  const loss = (kind: LossKind, atMs = prng.int(500, faultsMs - 500)): Loss => ({
    atMs,
    kind,
    target: prng.chance(1, 3) ? "leader" : prng.int(0, founders - 1),
    chance: prng.int(0, 1 << 20),
    downMs: prng.pick([0, 50, 300, 1500]),
  });
  const some = usual.filter(() => prng.chance(1, 2));
  const rare = prng.pick([
    [],
    [],
    [],
    [],
    [],
    ["old-copy"],
    ["twin"],
    ["wipe-majority"],
    ["wipe-all"],
  ] as const);
  const kinds = wanted ?? (rare.length > 0 ? rare : [...some, "wipe" as const]);
  // A set-back directory is recognised only while the members that remember it are present.
  const isIdle = kinds.includes("old-copy");
  const count = kinds.some((kind) => !usual.includes(kind)) ? 1 : prng.int(1, 5);
  const losses = Array.from({ length: count }, () => loss(prng.pick(kinds)));
  // Of two corrupt members that restart, both may be unable to open their stores. They cannot vote then.
  const mayRestart = !kinds.includes("two-rots");
  const own = [...companions, ...(mayRestart ? restarts : [])].filter(() => !isIdle && prng.chance(1, 3));
  const incidents = Array.from({ length: own.length === 0 ? 0 : prng.int(1, 6) }, (): Incident => {
    const atMs = prng.int(0, faultsMs);
    return { atMs, ...drawIncident(prng, prng.pick(own), founders, plan.clients.length) };
  });
  const limits = {
    ...plan.limits,
    memtableBytes: prng.pick([300, 600, 2000]),
    segmentBytes: prng.pick([2048, 4096]),
    logTailEntries: prng.pick([3, 100, 100_000]),
  };
  return {
    ...plan,
    losses: losses.sort((a, b) => a.atMs - b.atMs),
    incidents: incidents.sort((a, b) => a.atMs - b.atMs),
    limits,
    weather: isIdle ? { ...plan.weather, lossPerMille: 0, delayPerMille: 0 } : plan.weather,
    isFormationDisturbed: false,
  };
}
