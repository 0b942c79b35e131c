import type { Machine } from "./world.ts";

/** Returns the value of a sample, such as `stalls_total{part="log"}`. Throws if the scrape lacks it. */
export function sampleIn(body: string, name: string): number {
  const line = body.split("\n").find((each) => each.startsWith(`kvraft_${name} `));
  if (line === undefined) throw new Error(`no sample kvraft_${name}`);
  return Number(line.split(" ").at(-1));
}

export function metric(machine: Machine, name: string): number {
  return sampleIn(machine.server!.monitor.scrape().body, name);
}

/** Returns the reasons of the failing checks, by their names. */
export function failing(machine: Machine, kind: "live" | "ready" = "ready"): Record<string, string> {
  const checks = machine.server!.monitor.checks(kind).filter(({ isOk }) => !isOk);
  return Object.fromEntries(checks.map(({ name, reason }) => [name, reason]));
}

export function isReady(machine: Machine): boolean {
  return Object.keys(failing(machine)).length === 0;
}

/** Returns the sum of all samples of a metric, whatever their labels are. */
export function sumOf(machine: Machine, name: string): number {
  const samples = machine
    .server!.monitor.scrape()
    .body.matchAll(new RegExp(`^kvraft_${name}\\b\\S* (.+)$`, "gm"));
  return [...samples].reduce((sum, [, value]) => sum + Number(value), 0);
}
