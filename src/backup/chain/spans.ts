import { type ClusterName, clusterKeyOf, compareMoments, type Moment } from "../backup-name.ts";
import { type Chain, endOfChain, furthestOf } from "./chains.ts";

/** A period of a cluster's history. Any moment of a `span` can be restored, and no moment inside of a `gap`. */
export interface Stretch extends ClusterName {
  readonly kind: "span" | "gap";
  readonly from: Moment;
  to: Moment;
}

/** Returns what can be restored of each cluster that has increments, from its first chain with increments on. */
export function stretchesOf(chains: readonly Chain[]): Stretch[] {
  return [...Map.groupBy(chains, ({ full }) => clusterKeyOf(full)).values()].flatMap((ofCluster) => {
    const first = ofCluster.findIndex((chain) => endOfChain(chain) !== chain.full);
    return first === -1 ? [] : stretchesOfCluster(ofCluster.slice(first));
  });
}

function stretchesOfCluster(chains: readonly Chain[]): Stretch[] {
  const start = chains[0]!.full;
  const { clusterId, incarnation } = start;
  const stretches: Stretch[] = [];
  const add = (kind: Stretch["kind"], from: Moment, to: Moment) =>
    stretches.push({ kind, clusterId, incarnation, from, to });
  for (const { full, reach } of chains.filter(({ name }) => name !== undefined)) {
    const last = stretches.at(-1);
    if (last === undefined || full.revision > last.to.revision) {
      if (full !== start) add("gap", last?.to ?? start, full);
      add("span", full, reach);
    } else last.to = furthestOf([last.to, reach])!;
  }
  const end = furthestOf(chains.map(endOfChain))!;
  const reached = stretches.at(-1)?.to ?? start;
  if (compareMoments(end, reached) > 0) add("gap", reached, end);
  return stretches;
}
