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
  /** The increments that follow it without a gap. Where two members have saved at once, the branch that reaches furthest. */
  readonly path: readonly ListedIncrement[];
  /** The end of `path`. */
  readonly reach: Moment;
  /** An increment that lies beyond `reach`, behind a missing file: the furthest one. */
  readonly stranded: ListedIncrement | undefined;
}

/** Returns the chains by cluster, and the oldest first. `origin` describes a full backup that a person has named. */
export function chainsOf(
  files: readonly (StoredFile & { readonly origin?: BackupName | undefined })[],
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
  return [...groups.values()]
    .map(({ full, name, increments }) => {
      increments.sort(
        (a, b) => a.revision - b.revision || a.number - b.number || a.name.localeCompare(b.name),
      );
      const path = name === undefined ? [] : furthestPath(increments);
      const stranded = increments.at(-1) === path.at(-1) ? undefined : increments.at(-1);
      return { full, name, path, reach: path.at(-1) ?? full, stranded };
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

/** In `sorted`, each increment comes after the one that it follows. */
function furthestPath(sorted: readonly ListedIncrement[]): ListedIncrement[] {
  const reached = new Map<string, ListedIncrement>();
  const before = ({ number, previous }: ListedIncrement) => reached.get(`${number - 1} ${previous}`);
  for (const each of sorted)
    if (each.number === 1 || before(each) !== undefined) reached.set(`${each.number} ${each.checksum}`, each);
  const path: ListedIncrement[] = [];
  for (let each = [...reached.values()].at(-1); each !== undefined; each = before(each)) path.push(each);
  return path.reverse();
}
