import { defaultTimeoutMs } from "../../../src/config/config.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { shortTimings } from "../../support/short-timings.ts";
import type { Incident, Plan } from "./plan.ts";

/** Returns the world with the short election timeouts, and with disks that all need about `writeMs` for a durable write. */
export function withSlowDisks(plan: Plan, writeMs: number): Plan {
  const writeMsMin = Math.round(0.9 * writeMs);
  const machines = plan.machines.map((machine) => ({
    ...machine,
    writeMsMin,
    writeMsMax: writeMs,
    // The leader corrects each 100 ms of drift by an entry. With more drift, slow disks are never idle, nor the nodes equal.
    clockRate: 1 + (machine.clockRate - 1) / 20,
  }));
  const clients = plan.clients.map((client) => ({ ...client, timeoutMs: defaultTimeoutMs }));
  return { ...plan, machines, clients, timings: shortTimings, slowWriteMs: writeMs };
}

/**
 * Returns a world whose disks are all slow from its start to its end, evenly or not. It keeps the faults of processes and
 * of the network. The other faults expect an operator's commands to end within seconds.
 */
export function drawSlowDisks(plan: Plan, prng: Prng): Plan {
  const incidents = plan.incidents.filter(({ kind }) => besideSlowDisks.has(kind));
  const slow = withSlowDisks(plan, prng.pick([200, 400, 700, 1000]));
  const machines = prng.chance(1, 3)
    ? slow.machines.map((each) => ({ ...each, writeMsMin: 5 }))
    : slow.machines;
  const programs = plan.programs?.map((program) => ({ ...program, timeoutMs: defaultTimeoutMs }));
  // The timeouts of guests and of holders of a lock are too short for such disks.
  const actors = { guests: 0, lockHolders: [], ...(programs && { programs }) };
  return { ...slow, ...actors, machines, incidents, lastSilence: undefined };
}

const besideSlowDisks = new Set<Incident["kind"]>([
  "kill",
  "stop",
  "power-cut",
  "pause",
  "partition",
  "isolate",
  "broken-link",
  "reset",
  "transfer",
]);
