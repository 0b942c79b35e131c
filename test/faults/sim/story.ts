import { defaultLimits } from "../../../src/config/defaults.ts";
import type { ClientPlan, MachinePlan, Plan } from "./plan.ts";
import { type Report, runPlan } from "./run-plan.ts";
import type { Script } from "./scene.ts";

/** A world whose faults a script directs. Its seed decides only latencies, timeouts and what the clients ask. */
export interface Story {
  readonly title: string;
  /** How the world differs from three sound servers with two idle clients. */
  readonly world?: Partial<Plan>;
  readonly script: Script;
  /** Whether the story destroys so much data that the cluster must not go on. */
  readonly isHopeless?: boolean;
}

export function machines(count: number, more: Partial<MachinePlan> = {}): MachinePlan[] {
  return Array(count).fill({ clockRate: 1, skewMs: 0, writeMsMin: 1, writeMsMax: 2, syncMsMax: 1, ...more });
}

export function clients(more: Partial<ClientPlan> = {}): ClientPlan[] {
  const idle = { operations: 0, timeoutMs: 5000, thinkMsMax: 100, depth: 1 };
  return Array(2).fill({ ...idle, getPerMille: 300, deletePerMille: 0, ...more });
}

export const busyClients = clients({ operations: Infinity });

export const five = { machines: machines(5), founders: 5 };

export const calmWeather = {
  ...{ latencyMsMin: 0.1, latencyMsMax: 0.3, isChopped: false },
  ...{ lossPerMille: 0, duplicatePerMille: 0, delayPerMille: 0, delayMsMax: 0 },
};

/** A few writes make a server flush its store and compact its log. */
export const smallLimits = {
  ...{ memtableBytes: 600, segmentBytes: 4096, uncommittedBytes: 1 << 20, agreementEntries: 0 },
  ...{ logTailEntries: 3, logTailBytes: defaultLimits.logTailBytes },
};

/** No part of the plan is drawn, so a change of the random worlds changes no story. */
function planOf({ world }: Story, seed: number): Plan {
  const plan = {
    seed,
    machines: machines(3),
    founders: 3,
    clients: clients(),
    keys: 4,
    valueBytesMax: 200,
    timings: { tickMs: 10, heartbeatMs: 50, electionMinMs: 300, electionMaxMs: 600, diskStallMs: 5000 },
    limits: smallLimits,
    weather: calmWeather,
    incidents: [],
    faultsMs: 0,
    ...world,
  };
  return { survivors: [...plan.machines.keys()], ...plan };
}

export function runStory(story: Story, seed: number): Promise<Report> {
  return runPlan(planOf(story, seed), process.env["TRACE"] === "1" ? console.log : undefined, story.script);
}
