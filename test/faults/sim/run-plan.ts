import { messageOf } from "../../../src/lib/error.ts";
import type { Coverage } from "./coverage.ts";
import { ForceWorld } from "./force-world.ts";
import type { Effect } from "./incident-effects.ts";
import { LayoutWorld } from "./layout-world.ts";
import type { LossKind } from "./losses.ts";
import type { IncidentKind, Plan } from "./plan.ts";
import type { Script } from "./scene.ts";
import type { StoreWork } from "./sim-workers.ts";
import { Simulation } from "./simulation.ts";
import { SpaceWorld } from "./space-world.ts";
import { withThresholds } from "./thresholds.ts";

/** The result of one run. */
export interface Report {
  readonly plan: Plan;
  /** Why the run failed, or undefined. */
  readonly reason: string | undefined;
  /** The place of the failure in the code. */
  readonly stack: string;
  /** The last events, oldest first. */
  readonly lastEvents: readonly string[];
  readonly operations: number;
  readonly acknowledged: number;
  readonly events: number;
  readonly virtualMs: number;
  /** The work of all stores. */
  readonly storeWork: StoreWork;
  readonly coverage: Coverage;
  /** For each kind of incident, how many began and how many had an effect. */
  readonly effects: ReadonlyMap<IncidentKind, Effect>;
  readonly lossesDone: readonly LossKind[];
  /** A hash of everything that clients saw and that happened. Equal seeds give equal hashes. */
  readonly fingerprint: string;
}

/** An error of a promise that no code caught. It belongs to the present run. */
let rejection: unknown;
process.on("unhandledRejection", (error) => {
  rejection ??= error;
});

/** Runs a world to its end. An error that the run throws is the reason of its failure. `onLine` gets each event. */
export async function runPlan(plan: Plan, onLine?: (line: string) => void, script?: Script): Promise<Report> {
  rejection = undefined;
  const report = simulate(plan, onLine, script);
  await new Promise((resolve) => setImmediate(resolve));
  if (rejection === undefined || report.reason !== undefined) return report;
  return { ...report, reason: messageOf(rejection), stack: stackOf(rejection) };
}

function stackOf(error: unknown): string {
  return error instanceof Error ? (error.stack ?? "") : "";
}

function simulate(
  plan: Plan,
  onLine: ((line: string) => void) | undefined,
  script: Script | undefined,
): Report {
  const simulation = new Simulation(plan);
  simulation.trace.onLine = onLine;
  const forced = plan.hasForce ? new ForceWorld(plan, (line) => simulation.trace.add(line)) : undefined;
  const layout = plan.hasLayout ? new LayoutWorld(plan, (line) => simulation.trace.add(line)) : undefined;
  const space = plan.hasSpace ? new SpaceWorld(plan.seed, (line) => simulation.trace.add(line)) : undefined;
  let reason: string | undefined;
  let stack = "";
  try {
    withThresholds(plan.thresholds, () => simulation.run(script));
    forced?.run();
    layout?.run();
    space?.run();
  } catch (error) {
    reason = messageOf(error);
    stack = stackOf(error);
  }
  const { history, trace, events, timeline } = simulation;
  return {
    plan,
    reason,
    stack,
    lastEvents: trace.last(reason === undefined ? 0 : 80),
    operations: history.length,
    acknowledged: history.filter(({ outcome }) => outcome === "ok").length,
    events,
    virtualMs: timeline.nowMs,
    storeWork: simulation.storeWork,
    coverage: { ...simulation.coverage, ...forced?.counts, ...layout?.counts, ...space?.counts },
    effects: simulation.effects,
    lossesDone: simulation.lossesDone,
    fingerprint: Bun.hash(
      JSON.stringify([history, simulation.databaseHistory, trace.count, events, timeline.nowMs]),
    ).toString(16),
  };
}
