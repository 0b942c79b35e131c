/** Tells how the chains and branches of one incarnation are related, by their writers and their changes. */
import type { BackupStorage } from "../../env/storage/storage.ts";
import { type Bytes, equalBytes } from "../../lib/bytes.ts";
import { ByteWriter } from "../../lib/codec.ts";
import { encodeStateChange } from "../../wire/history/change-codec.ts";
import { clusterKeyOf, type Moment } from "../backup-name.ts";
import { FileHeads, unreadHeadOf } from "../file-heads.ts";
import { hasCommitted } from "../writer.ts";
import { unabridged } from "./chain-list.ts";
import { type Chain, endOfChain, type ListedIncrement, lastNameOf, splitBranches } from "./chains.ts";
import { changesOfIncrement } from "./increment.ts";
import { hasReached, isBeyond, latestPoint, type RestorePoint } from "./point.ts";
import { decodeListed, fetchIncrement } from "./read-chain.ts";

/** A branch that may have another history than the chosen one. */
export interface Rival {
  readonly chain: Chain;
  /** False if only out-of-order timestamps suggest a different history, which a wrong clock would also explain. */
  readonly isProven: boolean;
}

/**
 * The result of comparing the revisions that two sequences of backups share. If they differ, it is the moment of the
 * difference.
 */
type Overlap = Moment | "equal" | "none" | "unreadable";

/** The time in the name of a full backup may be this much too early. */
const nameErrorMs = 1_000;
/** Of chains that end at one revision, so many are read to find the newest. */
const tiesMax = 64;
/** So many of the newest chains are searched for a fork, so many at once. */
const [chainsMax, concurrency] = [256, 8];
/** `#wasLeftBehind` compares only this many last revisions, because histories that have diverged stay different. */
const lastRevisions = 64;

export class Lineage {
  readonly heads: FileHeads;
  readonly #storage: Pick<BackupStorage, "read" | "list">;

  constructor(
    storage: Pick<BackupStorage, "read" | "readStart" | "list">,
    heads = new FileHeads(async () => storage),
  ) {
    this.#storage = storage;
    this.heads = heads;
  }

  /** Returns the chain that ends last. Among those that end at one revision, the log index decides, and not the clock. */
  async newestOf(chains: readonly Chain[]): Promise<Chain> {
    const revision = chains.reduce((most, chain) => Math.max(most, endOfChain(chain).revision), 0);
    const ending = chains.filter((chain) => endOfChain(chain).revision === revision);
    const whole = ending.filter(({ name, reach }) => name !== undefined && reach.revision === revision);
    const tied = (whole.length > 0 ? whole : ending).toSorted((a, b) => a.full.timeMs - b.full.timeMs);
    if (tied.length === 1) return tied[0]!;
    // Also check the chain with the oldest timestamp: it may be the newest one, written with a clock that was behind.
    const some = [...new Set([tied[0]!, ...tied.slice(-tiesMax)])];
    const places = await Promise.all(
      some.map(async (chain) => {
        const [first, last] = [await this.heads.find(chain.name), await this.heads.find(lastNameOf(chain))];
        return first && last ? [{ chain, first: first.index, last: last.index }] : [];
      }),
    );
    const newest = places
      .flat()
      .sort((a, b) => a.last - b.last || a.first - b.first)
      .at(-1);
    // If the chain with the newest timestamp is unreadable, choose it anyway, so that its corruption is reported.
    return newest === undefined || places.at(-1)!.length === 0 ? some.at(-1)! : newest.chain;
  }

  /** Returns the sequences of backups in `chains` whose state at the restore point may differ from that of `chosen`. */
  async rivalsOf(
    chosen: Chain,
    chains: readonly Chain[],
    point: RestorePoint = latestPoint,
  ): Promise<Rival[]> {
    const { revision, timeMs } = chosen.full;
    // A chain can be the past of `chosen` only if it ended before `chosen` began, by both revision and time.
    const isRecent = (moment: Moment) => moment.revision > revision || moment.timeMs >= timeMs;
    const begun = chains.filter(({ name, full }) => name !== undefined && !isBeyond(full, point));
    const branches = begun.slice(-chainsMax).flatMap(splitBranches);
    const judge = async (chain: Chain): Promise<Rival[]> => {
      if (lastNameOf(chain) === lastNameOf(chosen)) return [];
      const isJudged = isRecent(chain.full) || chain.path.some(isRecent);
      const verdict = isJudged ? await this.#judge(chain, chosen, chains, point) : "same history";
      if (verdict !== "same history") return [{ chain, isProven: verdict === "other history" }];
      return (await this.#wasLeftBehind(chain, chosen, branches)) ? [{ chain, isProven: true }] : [];
    };
    const rivals: Rival[] = [];
    for (let at = 0; at < branches.length; at += concurrency)
      rivals.push(...(await Promise.all(branches.slice(at, at + concurrency).map(judge))).flat());
    return rivals;
  }

  /**
   * Returns the first chain of each incarnation that has forked from that of `chosen`, and never had its state at the
   * restore point.
   */
  async disowning(chosen: Chain, chains: readonly Chain[], point: RestorePoint): Promise<Chain[]> {
    const key = clusterKeyOf(chosen.full);
    const relatives = chains.filter(
      ({ full, name }) =>
        name !== undefined && full.clusterId === chosen.full.clusterId && clusterKeyOf(full) !== key,
    );
    const found: Chain[] = [];
    for (const [first] of Map.groupBy(relatives, ({ full }) => clusterKeyOf(full)).values()) {
      const { parents, atFork } = (await this.heads.find(first!.name))?.writer ?? {};
      if (atFork === undefined || parents?.at(-1) !== key) continue;
      const last = hasReached(chosen.full, point)
        ? chosen
        : chosen.path.find((file) => hasReached(file, point));
      const writer = (await this.heads.find(last?.name ?? lastNameOf(chosen)))?.writer;
      if (writer !== undefined && (writer.number > atFork.number || hasCommitted(atFork, writer) === false))
        found.push(first!);
    }
    return found;
  }

  /**
   * Whether `chain`, which ends before `chosen` begins, has different changes than another chain at the same revisions. That
   * happens when a cluster's disks were copied, and the copy has kept running after the original stopped.
   */
  async #wasLeftBehind(chain: Chain, chosen: Chain, branches: readonly Chain[]): Promise<boolean> {
    const { revision } = chain.reach;
    if (revision > chosen.full.revision) return false;
    const further = branches.filter(
      (each) => each !== chain && each.full.revision < revision && each.reach.revision >= revision,
    );
    for (const each of further)
      if (typeof (await this.#compare(chain, each, latestPoint, revision - lastRevisions)) === "object")
        return true;
    return false;
  }

  async #judge(
    other: Chain,
    chosen: Chain,
    all: readonly Chain[],
    point: RestorePoint,
  ): Promise<"same history" | "other history" | "doubtful"> {
    const overlap = await this.#compare(other, chosen, point);
    const isBranch = other.name === chosen.name;
    if (typeof overlap === "object")
      return isBranch && isBeyond(overlap, point) ? "same history" : "other history";
    if (isBranch) return overlap === "unreadable" ? "doubtful" : "same history";
    const isKin = await this.#areKin(other, chosen);
    if (isKin === false) return "other history";
    if (overlap === "equal") return "same history";
    if (!isInverted(await unabridged(this.#storage, other), await unabridged(this.#storage, chosen)))
      return "same history";
    if (isKin && (other.reach.revision === other.full.revision || (await this.#precedes(other, chosen))))
      return "same history";
    // The times are out of order. A wrong clock explains that if some chain continues the lower one from where it ends.
    const lower =
      (other.reach.revision - chosen.reach.revision || other.full.revision - chosen.full.revision) <= 0
        ? other
        : chosen;
    for (const next of all.filter(
      (each) => each.name !== undefined && each.name !== lower.name && takesUp(each, lower),
    ))
      if (typeof (await this.#compare(lower, next, latestPoint)) !== "object") return "same history";
    return "doubtful";
  }

  /**
   * Whether the last file of `earlier` precedes the full backup of `later` by writer id, revision, log position and lease
   * time, none of which depend on a wall clock.
   */
  async #precedes(earlier: Chain, later: Chain): Promise<boolean> {
    const [last, first] = [await this.heads.find(lastNameOf(earlier)), await this.heads.find(later.name)];
    if (last?.writer === undefined || first?.writer === undefined) return false;
    const fields = ["revision", "index", "term", "clockMs"] as const;
    return (
      hasCommitted(first.writer, last.writer) === true && fields.every((field) => last[field] <= first[field])
    );
  }

  /** Whether the same cluster wrote both chains, judging by their writer ids. Undefined if the files cannot tell. */
  async #areKin(a: Chain, b: Chain): Promise<boolean | undefined> {
    const names = [a.name, b.name, lastNameOf(a), lastNameOf(b)];
    const writers = (await Promise.all(names.map((name) => this.heads.find(name)))).map(
      (head) => head?.writer,
    );
    const [first, second] = writers;
    if (first === undefined || second === undefined) return undefined;
    const later = first.number > second.number ? first : second;
    if (writers.some((writer) => writer !== undefined && hasCommitted(later, writer) === false)) return false;
    return hasCommitted(later, later === first ? second : first);
  }

  async #compare(a: Chain, b: Chain, point: RestorePoint, since = 0): Promise<Overlap> {
    const shared = a.path.findLast((file, at) => file.name === b.path[at]?.name);
    const after = Math.max(a.full.revision, b.full.revision, shared?.revision ?? 0, since);
    const last = Math.min(a.reach.revision, b.reach.revision, point.revision);
    if (last <= after) return "none";
    try {
      const others = this.#keyChanges(b, after, last);
      for await (const own of this.#keyChanges(a, after, last)) {
        const { value: other = own, done } = await others.next();
        if (done || !equalBytes(own.bytes, other.bytes)) return earlierOf(own.moment, other.moment);
      }
      return (await others.next()).value?.moment ?? "equal";
    } catch (error) {
      if (unreadHeadOf(error).errorKind === "no key" && a.name === b.name) throw error;
      return "unreadable";
    }
  }

  /** Yields a chain's changes of keys for comparison, without the fields that two members may record differently. */
  async *#keyChanges(
    chain: Chain,
    after: number,
    last: number,
  ): AsyncGenerator<{ readonly moment: Moment; readonly bytes: Bytes }, undefined> {
    const writer = new ByteWriter();
    let moment: Moment = { revision: 0, timeMs: 0 };
    const { path } = hasAllBetween(chain.path, after, last) ? chain : await unabridged(this.#storage, chain);
    for (const file of path.filter(({ revision }) => revision > after)) {
      const increment = await decodeListed(file, await fetchIncrement(this.#storage, file.name));
      for await (const changes of changesOfIncrement(increment))
        for (const change of changes) {
          if (change.kind === "revision") moment = { revision: change.revision, timeMs: change.wallMs };
          if (moment.revision > last) return;
          if (moment.revision <= after || !("key" in change)) continue;
          writer.clear();
          writer.varint(moment.revision);
          encodeStateChange(
            writer,
            change.kind === "put" ? { ...change, ttlMs: 0, isPinned: false } : change,
          );
          yield { moment, bytes: writer.view() };
        }
      if (file.revision >= last) return;
    }
  }
}

/** Whether no increment that `path` leaves out can have a revision above `after`, and up to `last`. */
function hasAllBetween(path: readonly ListedIncrement[], after: number, last: number): boolean {
  return path.slice(1).every((file, at) => {
    const before = path[at]!;
    return file.number === before.number + 1 || file.revision <= after || before.revision >= last;
  });
}

function earlierOf(a: Moment, b: Moment): Moment {
  return { revision: Math.min(a.revision, b.revision), timeMs: Math.min(a.timeMs, b.timeMs) };
}

/**
 * Whether the two chains' times contradict their revisions: one saved a higher revision before the other saved a lower one.
 */
function isInverted(a: Chain, b: Chain): boolean {
  const hasPassed = (one: Chain, other: Chain) =>
    [other.full, other.reach].some((low) =>
      [one.full, ...one.path].some(
        ({ revision, timeMs }) => revision > low.revision && timeMs + nameErrorMs < low.timeMs,
      ),
    );
  return hasPassed(a, b) || hasPassed(b, a);
}

/** Whether `next` begins at the end of a chain, or within it and reaches further. */
function takesUp(next: Chain, { full, reach }: Chain): boolean {
  const { revision } = next.full;
  if (revision === reach.revision) return revision > full.revision || next.reach.revision > revision;
  return revision >= full.revision && revision < reach.revision && next.reach.revision > reach.revision;
}
