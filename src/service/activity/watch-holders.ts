import type { WatchHolder } from "../../wire/reports/activity-report.ts";

const holdersMax = 10;

/** Adds up the watches of each client, and returns the clients with the most. */
export function largestHolders(holders: readonly WatchHolder[]): WatchHolder[] {
  const byName = new Map<string, WatchHolder>();
  for (const { protocol, address, user, certificate, watches } of holders) {
    const name = JSON.stringify([protocol, address, user, certificate]);
    const sum = (byName.get(name)?.watches ?? 0) + Number(watches);
    byName.set(name, { protocol, address, user, certificate, watches: sum });
  }
  return [...byName.values()].sort((a, b) => b.watches - a.watches).slice(0, holdersMax);
}
