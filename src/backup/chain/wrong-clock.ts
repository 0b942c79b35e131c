/** Finds a time in chains whose times are out of order. */
import { KvraftError } from "../../lib/error.ts";
import type { Moment } from "../backup-name.ts";
import type { FileHeads } from "../file-heads.ts";
import { type Chain, describeMoment, furthestOf } from "./chains.ts";
import { actionOf, type RestorePoint } from "./point.ts";

type File = Moment & { readonly name: string | undefined };

/**
 * Two consecutive backup files, the first dated up to a given time and the second after it. The history's end has no second
 * file.
 */
interface Crossing {
  readonly chain: Chain;
  readonly before: File;
  readonly after: File | undefined;
}

/** The time of a file and its lease time may be read this far apart. */
const slackMs = 2_000;

/**
 * Resolves a restore time that a wrong wall clock has passed more than once; otherwise returns `chosen`. The lease time
 * shows where the clock really ran through that time, and where it only jumped over it. Throws INVALID_ARGUMENT unless
 * exactly one position in the history remains.
 */
export async function despiteClock(
  chosen: Chain,
  own: readonly Chain[],
  point: RestorePoint,
  heads: FileHeads,
): Promise<{ readonly chain: Chain; readonly point: RestorePoint }> {
  const end = chosen.path.find(({ timeMs }) => timeMs > point.timeMs);
  const last =
    end && furthestOf(own.flatMap(({ path }) => path).filter(({ timeMs }) => timeMs <= point.timeMs));
  if (end === undefined || last === undefined || last.revision <= end.revision)
    return { chain: chosen, point };
  const real: Crossing[] = [];
  for (const crossing of crossingsOf(own, point.timeMs))
    if (await hasRunThrough(crossing, point.timeMs, heads)) real.push(crossing);
  const [first] = real;
  // Chains overlap, so several crossings may describe the same position in the history. Accept them if they all do.
  if (
    first !== undefined &&
    real.every(({ before }) => before.revision <= (first.after ?? first.before).revision)
  )
    return { chain: first.chain, point: { ...point, sinceRevision: first.before.revision } };
  throw new KvraftError("INVALID_ARGUMENT", {
    action: actionOf(point),
    problem: `a clock was wrong, for ${describeMoment(end)} comes before ${describeMoment(last)}`,
    advice: `name a revision, such as --to ${last.revision}`,
  });
}

function crossingsOf(chains: readonly Chain[], timeMs: number): Crossing[] {
  const whole = chains.filter(({ name }) => name !== undefined);
  const furthest = furthestOf(whole.map(({ reach }) => reach));
  const crossings = whole.flatMap((chain) => {
    const files: File[] = [{ ...chain.full, name: chain.name }, ...chain.path];
    const next = whole.find(({ full }) => full.revision === chain.reach.revision && full.timeMs > timeMs);
    return files.flatMap((before, at): Crossing[] => {
      const isEnd = at === files.length - 1 && before.revision === furthest?.revision;
      const after =
        files[at + 1] ?? (isEnd || next === undefined ? undefined : { ...next.full, name: next.name });
      return before.timeMs <= timeMs && (isEnd || (after?.timeMs ?? 0) > timeMs)
        ? [{ chain, before, after }]
        : [];
    });
  });
  return crossings.sort((a, b) => a.before.revision - b.before.revision);
}

async function hasRunThrough(
  { before, after }: Crossing,
  timeMs: number,
  heads: FileHeads,
): Promise<boolean> {
  if (after === undefined) return true;
  const [first, second] = [await heads.find(before.name), await heads.find(after.name)];
  if (first === undefined || second === undefined) return true;
  const runMs = second.clockMs - first.clockMs + slackMs;
  return timeMs - before.timeMs <= runMs || after.timeMs - timeMs <= runMs;
}
