import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { plugin } from "bun";
import type { LossKind } from "./losses.ts";
import type { IncidentKind } from "./plan.ts";
import type { stories } from "./stories/all.ts";

/** A change of one place in the production code. The text `from` occurs in the file exactly once. */
export interface Edit {
  readonly file: string;
  readonly from: string;
  readonly to: string;
}

/**
 * A deliberate fault that the simulator has to find. It tests the tests. The production code has no hook for it: a
 * process of its own changes the source while it loads the source.
 */
export interface Canary {
  /** What is broken, in one sentence. */
  readonly fault: string;
  readonly edits: readonly Edit[];
  /** The kinds of incident that are necessary to see a rare fault. Without this, any kinds. */
  readonly kinds?: readonly IncidentKind[];
  /**
   * Search this story in place of random worlds, which seldom show the fault. It is given by name, because its module loads
   * the code that is yet to be broken.
   */
  readonly story?: keyof typeof stories;
  /** Search only worlds without changes of the members and without log compaction. */
  readonly isStatic?: boolean;
  /** Search only worlds with programs that work on many keys at once. */
  readonly hasPrograms?: boolean;
  /** Search only worlds with leases and times to live. */
  readonly hasLeases?: boolean;
  /** Search only worlds with watchers. Without this, only worlds without them. */
  readonly hasWatchers?: boolean;
  /** Search only worlds with programs that compete for a lock. */
  readonly hasLocks?: boolean;
  /** Search only worlds with users. */
  readonly hasUsers?: boolean;
  /** Search only worlds in which all disks are slow. */
  readonly hasSlowDisks?: boolean;
  /** Search only worlds in which members are reserved before they join. */
  readonly hasReservations?: boolean;
  /** Search only worlds in which a majority may form the cluster. */
  readonly hasLateFounders?: boolean;
  /** Search only worlds in which some commands take long. */
  readonly hasLongCommands?: boolean;
  /** Search only worlds with clients of the etcd port. */
  readonly hasEtcdClients?: boolean;
  /** Search only runs with a forced cluster. */
  readonly hasForce?: boolean;
  /** Search only runs with etcd's layout. */
  readonly hasLayout?: boolean;
  /** Search only runs with small disks. */
  readonly hasSpace?: boolean;
  /** Search only worlds with `rejoin` and these kinds of loss. */
  readonly losses?: readonly LossKind[];
  /**
   * The first seed of the test, so that a rare fault does not take minutes. CANARIES.md says how rare the fault is. [1]
   */
  readonly firstSeed?: number;
  /** The simulator finds the fault within this many seeds, counted from the first one. */
  readonly runsMax: number;
}

export async function canaryNamed(name: string): Promise<Canary> {
  return (await import(`./canaries/${name}.ts`)).canary;
}

/** Every later import of one of these paths loads the given text instead of the file. */
export function loadInstead(texts: ReadonlyMap<string, string>): void {
  plugin({
    name: "canary",
    setup(build) {
      for (const [path, text] of texts) {
        const filter = new RegExp(`^${path.replace(/[.*+?^${}()|[\]\\]/g, "\\$&")}$`);
        build.onLoad({ filter }, () => ({ contents: text, loader: "ts" }));
      }
    },
  });
}

/**
 * Returns the whole text of each file that a canary edits, by path. Throws when a file does not contain the text that
 * the canary replaces.
 */
export function editedTexts(canary: Canary): Map<string, string> {
  const texts = new Map<string, string>();
  for (const { file, from, to } of canary.edits) {
    const path = resolve(file);
    const text = texts.get(path) ?? readFileSync(path, "utf8");
    const parts = text.split(from);
    if (parts.length !== 2)
      throw new Error(
        `Cannot break ${file}: ${JSON.stringify(from)} stands there ${parts.length - 1} times, not once`,
      );
    texts.set(path, parts.join(to));
  }
  return texts;
}
