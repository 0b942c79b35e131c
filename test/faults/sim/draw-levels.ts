import type { Prng } from "../../../src/env/prng.ts";
import { supportedLevel, testLevel } from "../../../src/wire/feature-level.ts";
import type { Incident, Plan } from "./plan.ts";

/**
 * Most machines begin with the build of the last release. In half of the worlds all of them are upgraded soon, so that the
 * level can rise while other things go wrong. In the other worlds some machines are upgraded only at the end.
 */
export function withUpgrades(plan: Plan, prng: Prng): Plan {
  const areSoon = prng.chance(1, 2);
  const machines = plan.machines.map((machine) => ({
    ...machine,
    level: prng.chance(3, 4) ? supportedLevel : testLevel,
  }));
  const upgrades = machines.flatMap(({ level }, target): Incident[] => {
    const atMs = prng.int(0, plan.faultsMs >> (areSoon ? 2 : 0));
    const forMs = prng.int(10, 600);
    const isLeft = !areSoon && prng.chance(1, 3);
    return level === testLevel || isLeft ? [] : [{ atMs, kind: "upgrade", target, forMs }];
  });
  return { ...plan, machines, incidents: [...plan.incidents, ...upgrades].sort((a, b) => a.atMs - b.atMs) };
}

/** Whether machines of this world support different levels. In the end all of them are upgraded. */
export function hasUpgrades({ machines }: Plan): boolean {
  return machines.some(({ level }) => level !== undefined);
}
