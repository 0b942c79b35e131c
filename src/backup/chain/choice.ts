/** Chooses the chain from which a point is restored. */
import { KvraftError } from "../../lib/error.ts";
import { clusterKeyOf, compareMoments, type Moment } from "../backup-name.ts";
import { type Chain, describeMoment, endOfChain, furthestOf } from "./chains.ts";

/** A restore takes the changes up to this revision and up to this time. At least one of the two is Infinity. */
export type RestorePoint = Moment;

export const latestPoint: RestorePoint = { revision: Infinity, timeMs: Infinity };

export function isBeyond({ revision, timeMs }: Moment, point: RestorePoint): boolean {
  return revision > point.revision || timeMs > point.timeMs;
}

export function hasReached({ revision, timeMs }: Moment, point: RestorePoint): boolean {
  return revision >= point.revision || timeMs >= point.timeMs;
}

/** Returns the error for a point that lies behind a gap or damage. `last` is the last moment before that. */
export function outOfReach(point: RestorePoint, problem: string, last: Moment | undefined): KvraftError {
  const advice =
    last === undefined
      ? "kvraft snapshot list shows what can be restored"
      : `the last moment that can be reached is ${describeMoment(last)}: use --to ${last.revision}`;
  return new KvraftError("CORRUPTION", { action: actionOf(point), problem, advice });
}

/**
 * Returns the chain that has the point, as far as the names tell. Throws CORRUPTION if the point lies in a gap, NOT_FOUND if
 * it lies outside of all chains, and INVALID_ARGUMENT if it could mean two states.
 */
export function chooseChain(
  chains: readonly Chain[],
  point: RestorePoint,
  addressOf: (name: string) => string,
): Chain & { readonly name: string } {
  const begun = chains.filter(({ full }) => !isBeyond(full, point));
  if (begun.length === 0) throw tooEarly(chains, point);
  const having = begun.filter((chain) => endOfChain(chain).revision >= point.revision);
  const candidates = having.length > 0 ? having : begun;
  const best = [...Map.groupBy(candidates, ({ full }) => clusterKeyOf(full)).values()].map((each) =>
    bestOf(each, point),
  );
  const chosen = best[0]!;
  const rivals = best.length > 1 ? best.slice(1) : candidates.filter((each) => contradict(each, chosen));
  if (rivals.length > 0) {
    const why =
      best.length > 1 ? `the backups are of ${best.length} clusters` : "the cluster was set back to a copy";
    const lines = [chosen, ...rivals].map(
      (chain) =>
        `\n  ${addressOf(chain.name ?? chain.stranded!.name)}, up to ${describeMoment(endOfChain(chain))}`,
    );
    throw new KvraftError(
      "INVALID_ARGUMENT",
      `Cannot ${actionOf(point)}: ${why}; name a file:${lines.join("")}`,
    );
  }
  const own = chains.filter(({ full }) => clusterKeyOf(full) === clusterKeyOf(chosen.full));
  checkClock(chosen, own, point);
  return checkReach(chosen, own, point);
}

/**
 * Returns the chains that a named full backup stands for: its own if that has the point, and otherwise also the later ones
 * of its cluster, until that was set back.
 */
export function chainsFrom(name: string, chains: readonly Chain[], point: RestorePoint): Chain[] {
  const named = chains.find((chain) => chain.name === name);
  if (named === undefined) return [];
  const found = [named];
  if (hasReached(named.reach, point)) return found;
  const later = chains
    .filter(
      (each) =>
        each !== named &&
        each.full.timeMs >= named.full.timeMs &&
        clusterKeyOf(each.full) === clusterKeyOf(named.full),
    )
    .sort((a, b) => a.full.timeMs - b.full.timeMs);
  for (const chain of later) {
    if (contradict(found.at(-1)!, chain)) break;
    found.push(chain);
  }
  return found;
}

function bestOf(chains: readonly Chain[], point: RestorePoint): Chain {
  const reaching = chains.filter(({ name, reach }) => name !== undefined && hasReached(reach, point));
  // A full backup may have writes from just after the time in its name. The chain before it knows their times.
  const exact = reaching.at(point.timeMs === Infinity ? -1 : 0);
  return exact ?? chains.reduce((a, b) => (compareMoments(endOfChain(b), endOfChain(a)) >= 0 ? b : a));
}

/** Whether one chain had passed a revision before the other one began below it. */
function contradict(a: Chain, b: Chain): boolean {
  const [earlier, { full }] = a.full.timeMs < b.full.timeMs ? [a, b] : [b, a];
  // The time in a name may be a second too early.
  const passed = [earlier.full, ...earlier.path];
  return passed.some(({ revision, timeMs }) => revision > full.revision && timeMs + 1_000 < full.timeMs);
}

/** A fold ends at the first change after its time. That is too early if later revisions have earlier times. */
function checkClock({ path }: Chain, own: readonly Chain[], point: RestorePoint): void {
  const end = path.find(({ timeMs }) => timeMs > point.timeMs);
  if (end === undefined) return;
  const last = furthestOf(own.flatMap((chain) => chain.path).filter((each) => !isBeyond(each, point)));
  if (last === undefined || last.revision <= end.revision) return;
  throw new KvraftError("INVALID_ARGUMENT", {
    action: actionOf(point),
    problem: `a clock was wrong, for ${describeMoment(end)} comes before ${describeMoment(last)}`,
    advice: `name a revision, such as --to ${last.revision}`,
  });
}

function checkReach(
  chain: Chain,
  own: readonly Chain[],
  point: RestorePoint,
): Chain & { readonly name: string } {
  const { name, reach, stranded, path } = chain;
  const before = own.filter((each) => each.name !== undefined && !isBeyond(each.full, point));
  const last = furthestOf(before.map((each) => each.reach));
  if (name === undefined) throw outOfReach(point, `the full backup of "${stranded!.name}" is missing`, last);
  if (hasReached(reach, point)) return { ...chain, name };
  if (stranded !== undefined)
    throw outOfReach(point, `increment ${path.length + 1} of "${name}" is missing`, last);
  const next = own.find(({ full }) => isBeyond(full, point))?.full;
  if (next !== undefined && next.revision > reach.revision)
    throw outOfReach(point, `it lies in a gap, which ends with ${describeMoment(next)}`, last);
  // An idle cluster saves nothing, so its last state also stands for later times. Without increments, only the next
  // backup can tell that it was idle.
  const wasIdle = next !== undefined || before.some((each) => each.path.at(-1)?.revision === reach.revision);
  if (point.revision === Infinity && (point.timeMs === Infinity || wasIdle)) return { ...chain, name };
  const problem = `the last saved state is ${describeMoment(reach)}`;
  throw new KvraftError("NOT_FOUND", { action: actionOf(point), problem, advice: "use --to latest" });
}

function tooEarly(chains: readonly Chain[], point: RestorePoint): KvraftError {
  const [first] = chains.map(({ full }) => full).sort((a, b) => a.timeMs - b.timeMs);
  return new KvraftError("NOT_FOUND", {
    action: actionOf(point),
    problem: first === undefined ? "there is no backup" : `the first saved state is ${describeMoment(first)}`,
    advice:
      first === undefined ? "check the folder or the prefix" : "choose a later moment, or an older backup",
  });
}

function actionOf({ revision, timeMs }: RestorePoint): string {
  if (revision !== Infinity) return `reach revision ${revision}`;
  return `reach ${timeMs === Infinity ? "the latest state" : new Date(timeMs).toISOString()}`;
}
