/** Finds the chains of a storage, by the names of its files alone. */
import type { StoredFile } from "../../env/storage/storage.ts";
import {
  type BackupName,
  clusterKeyOf,
  compareMoments,
  type Moment,
  parseBackupName,
} from "../backup-name.ts";
import { chainPrefix, type IncrementName, parseIncrementName } from "./increment-name.ts";

export type ListedIncrement = IncrementName & StoredFile;

/** A full backup and its increments, if it has any. */
export interface Chain {
  readonly full: BackupName;
  /** The file of the full backup. Undefined if it is missing. */
  readonly name: string | undefined;
  /**
   * The incremental backups that follow the full backup without a gap. If two members have saved at once, the longer
   * sequence.
   */
  readonly path: readonly ListedIncrement[];
  /** The end of `path`. */
  readonly reach: Moment;
  /** The last incremental backup, if a missing file separates it from `reach`. */
  readonly stranded: ListedIncrement | undefined;
  /** All its increments, of every branch, by revision. */
  readonly increments: readonly ListedIncrement[];
  /**
   * Set if the chain has neither a gap nor a branch, and `path` and `increments` have only the first and the last ones, and
   * those with the lowest and the highest time. See chain-list.ts.
   */
  readonly isAbridged?: true;
}

/** Returns the chains by cluster, and the oldest first. `origin` describes a full backup that a person has named. */
export function chainsOf(
  files: readonly (StoredFile & { readonly origin?: BackupName | undefined })[],
  abridged?: ReadonlySet<string>,
): Chain[] {
  const groups = new Map<string, { full: BackupName; name?: string; increments: ListedIncrement[] }>();
  for (const { name, bytes, origin } of files) {
    const [increment, automatic] = [parseIncrementName(name), parseBackupName(name)];
    const full = increment?.full ?? automatic ?? origin;
    if (full === undefined) continue;
    const prefix = chainPrefix(full);
    const group = groups.get(prefix) ?? { full, increments: [] };
    groups.set(prefix, group);
    if (increment !== undefined) group.increments.push({ ...increment, name, bytes });
    else if (automatic !== undefined || group.name === undefined) group.name = name;
  }
  return [...groups]
    .map(([prefix, { full, name, increments }]): Chain => {
      increments.sort(
        (a, b) => a.revision - b.revision || a.number - b.number || a.name.localeCompare(b.name),
      );
      const isAbridged = abridged?.has(prefix) === true;
      const path =
        name === undefined ? [] : isAbridged ? increments : (pathsOf(increments).next().value ?? []);
      const stranded = increments.at(-1) === path.at(-1) ? undefined : increments.at(-1);
      return {
        full,
        name,
        path,
        reach: path.at(-1) ?? full,
        stranded,
        increments,
        ...(isAbridged && { isAbridged }),
      };
    })
    .sort(
      (a, b) => clusterKeyOf(a.full).localeCompare(clusterKeyOf(b.full)) || compareMoments(a.full, b.full),
    );
}

/** Returns the last state that is known to have been saved in a chain. */
export function endOfChain({ stranded, reach }: Chain): Moment {
  return stranded ?? reach;
}

export function furthestOf(moments: readonly Moment[]): Moment | undefined {
  return moments.toSorted(compareMoments).at(-1);
}

export function describeMoment({ revision, timeMs }: Moment): string {
  return `revision ${revision} of ${new Date(timeMs).toISOString()}`;
}

/** Returns each branch of a chain as a chain of its own, the furthest first. */
export function splitBranches(chain: Chain): Chain[] {
  if (chain.path.length === 0 || chain.path.length === chain.increments.length) return [chain];
  return Array.from(pathsOf(chain.increments), (path, at) =>
    at === 0 ? chain : { ...chain, path, reach: path.at(-1)!, stranded: undefined },
  );
}

/** Returns those of the increments that none of the others follows. */
export function lastOfBranches<One extends IncrementName>(increments: readonly One[]): One[] {
  const followed = new Set(increments.map(({ number, previous }) => `${number - 1} ${previous}`));
  return increments.filter(({ number, checksum }) => !followed.has(`${number} ${checksum}`));
}

/** Returns the name of the last file that a chain reaches. */
export function lastNameOf({ path, name, stranded }: Chain): string {
  return path.at(-1)?.name ?? name ?? stranded!.name;
}

/** Yields the paths from the full backup to each end. In `sorted`, each increment comes after the one that it follows. */
function* pathsOf(sorted: readonly ListedIncrement[]): Generator<ListedIncrement[], undefined> {
  const reached = new Map<string, ListedIncrement>();
  const before = ({ number, previous }: ListedIncrement) => reached.get(`${number - 1} ${previous}`);
  for (const each of sorted)
    if (each.number === 1 || before(each) !== undefined) reached.set(`${each.number} ${each.checksum}`, each);
  for (const last of lastOfBranches([...reached.values()]).reverse()) {
    const path: ListedIncrement[] = [];
    for (let each: ListedIncrement | undefined = last; each !== undefined; each = before(each))
      path.push(each);
    yield path.reverse();
  }
}
