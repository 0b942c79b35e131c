/** Finds the forks in a storage, for `snapshot list`. */
import { clusterKeyOf, type Moment } from "../backup-name.ts";
import { type Chain, endOfChain, lastNameOf } from "./chains.ts";
import type { Lineage } from "./lineage.ts";

/** One of the histories that have come from one cluster. */
export interface ForkSide extends Moment {
  readonly cluster: string;
  /** The name of this history's last file. The moment and `host` are those of that file. */
  readonly name: string;
  readonly host: string | undefined;
  /** The incarnation from which this history has forked. Undefined for the histories within the original incarnation. */
  readonly parent: string | undefined;
}

/** Returns the sides of all forks. Files that cannot be read show none. */
export async function forkSidesOf(chains: readonly Chain[], lineage: Lineage): Promise<ForkSide[]> {
  const whole = chains.filter(({ name }) => name !== undefined);
  const clusters = Map.groupBy(whole, ({ full }) => clusterKeyOf(full));
  const ends: { cluster: string; chains: Chain[]; parents: readonly string[] }[] = [];
  for (const [cluster, own] of clusters) {
    const newest = await lineage.newestOf(own);
    const rivals = (await lineage.rivalsOf(newest, own).catch(() => [])).filter(({ isProven }) => isProven);
    const parents = clusters.size > 1 ? ((await lineage.heads.find(newest.name))?.writer?.parents ?? []) : [];
    ends.push({ cluster, chains: [newest, ...rivals.map(({ chain }) => chain)], parents });
  }
  const pastOf = ({ cluster, parents }: (typeof ends)[number]) => new Set([cluster, ...parents]);
  const forked = ends.filter(
    (end) =>
      end.chains.length > 1 ||
      ends.some((other) => other !== end && !pastOf(other).isDisjointFrom(pastOf(end))),
  );
  return Promise.all(
    forked.flatMap(({ cluster, chains: sides, parents }) =>
      sides.map(async (chain) => {
        const [name, { revision, timeMs }] = [lastNameOf(chain), endOfChain(chain)];
        const host = (await lineage.heads.find(name))?.writer?.host;
        return { cluster, name, revision, timeMs, host, parent: parents.at(-1) };
      }),
    ),
  );
}
