/** Chooses the chain from which a state is restored, or asks. */
import type { BackupStorage } from "../../env/storage/storage.ts";
import { KvraftError } from "../../lib/error.ts";
import { withoutControls } from "../../lib/text.ts";
import { clusterKeyOf, compareMoments } from "../backup-name.ts";
import { chainPrefixIn, unabridged } from "./chain-list.ts";
import { type Chain, describeMoment, endOfChain, furthestOf, lastNameOf, splitBranches } from "./chains.ts";
import { chainPrefix } from "./increment-name.ts";
import { Lineage, type Rival } from "./lineage.ts";
import { actionOf, hasReached, isBeyond, outOfReach, type RestorePoint } from "./point.ts";
import { despiteClock } from "./wrong-clock.ts";

export interface Chosen {
  readonly chain: Chain & { readonly name: string };
  /** Where the replay ends. */
  readonly point: RestorePoint;
}

/** One of several histories, and the file by which a user chooses it. */
export interface Side {
  readonly chain: Chain;
  readonly name: string;
}

export class ChainChoice {
  readonly lineage: Lineage;
  readonly #storage: BackupStorage;
  readonly #commandFor: ((address: string) => string) | undefined;

  /** `commandFor` returns the user's whole command with another file in it. */
  constructor(storage: BackupStorage, commandFor?: (address: string) => string) {
    this.lineage = new Lineage(storage);
    this.#storage = storage;
    this.#commandFor = commandFor;
  }

  /**
   * Returns the chain that has the point. Rejects with CORRUPTION if the point lies in a gap, with NOT_FOUND if it lies
   * outside of all chains, and with INVALID_ARGUMENT if it could mean two states.
   */
  async choose(chains: readonly Chain[], point: RestorePoint): Promise<Chosen> {
    const begun = chains.filter(({ full }) => !isBeyond(full, point));
    if (begun.length === 0) throw tooEarly(chains, point);
    const best = await this.#onlyCluster(begun, point);
    const own = chains.filter((chain) => isSameCluster(chain, best));
    // Only the chosen chain, and those that have files before and after the time, are needed with all their increments.
    const isNeeded = (chain: Chain): boolean => chain === best || passes(chain, point.timeMs);
    const needed = own.filter((chain) => chain.isAbridged && isNeeded(chain));
    if (needed.length > 0) return this.choose(await this.#withWhole(chains, needed), point);
    // A name has whole seconds, so the backup may have writes from just after the point.
    const head =
      point.timeMs - best.full.timeMs < 1_000 ? await this.lineage.heads.find(best.name) : undefined;
    if (head !== undefined && head.timeMs > point.timeMs) {
      const dated = { ...best, full: { ...best.full, timeMs: head.timeMs } };
      return this.choose(chains.with(chains.indexOf(best), dated), point);
    }
    const found = await despiteClock(best, own, point, this.lineage.heads).catch(async (error: unknown) => {
      // The times may be out of order because two histories have diverged. If so, go on and ask which history is meant.
      if ((await this.#rivalsOf(best, own, point)).length === 0) throw error;
      return { chain: best, point };
    });
    if (found.chain.isAbridged) return this.choose(await this.#withWhole(chains, [found.chain]), point);
    const rivals = await this.#rivalsOf(found.chain, own, point);
    for (const chain of await this.lineage.disowning(found.chain, chains, found.point))
      rivals.push({ chain, isProven: true });
    for (const chain of await this.#laterSidesOf(found.chain, chains, begun))
      rivals.push({ chain, isProven: true });
    if (rivals.length > 0)
      throw await this.question(actionOf(point), causeOf(rivals), sidesOf(found.chain, rivals));
    return { chain: checkReach(found.chain, own, found.point), point: found.point };
  }

  /**
   * Returns the chains that a named file stands for. An increment stands for the branches that have it. A full backup
   * stands for its own chain if that has the point, and otherwise also for the later ones of the same history.
   */
  async chainsFrom(name: string, listed: readonly Chain[], point: RestorePoint): Promise<Chain[]> {
    const chains = await this.#withWhole(
      listed,
      listed.filter(({ full }) => chainPrefix(full) === chainPrefixIn(name)),
    );
    const isNamed = (file: { readonly name: string | undefined }) => file.name === name;
    const named = chains.find((chain) => isNamed(chain) || chain.increments.some(isNamed));
    if (named === undefined) return [];
    if (!isNamed(named)) {
      const branches = splitBranches(named).filter(({ path }) => path.some(isNamed));
      const kept = new Set(branches.flatMap(({ path }) => path));
      const increments = named.increments.filter((each) => kept.has(each));
      return [branches.length === 0 ? named : { ...branches[0]!, stranded: undefined, increments }];
    }
    const found = [named];
    if (hasReached(named.reach, point)) return found;
    const later = chains.filter(
      (each) => each !== named && isSameCluster(each, named) && each.full.revision >= named.full.revision,
    );
    for (const chain of later) {
      const rivals = chain.name === undefined ? [] : await this.lineage.rivalsOf(chain, [...found, chain]);
      if (rivals.every((rival) => rival.chain.name === chain.name)) found.push(chain);
    }
    return found.sort((a, b) => compareMoments(a.full, b.full));
  }

  /** Returns the error that asks which of several histories is meant. */
  async question(action: string, cause: string, sides: readonly Side[]): Promise<KvraftError> {
    const lines = await Promise.all(
      sides.map(async ({ chain, name }) => {
        const address = this.#storage.addressOf(name);
        const host = (await this.lineage.heads.find(lastNameOf(chain)))?.writer?.host;
        const state = describeMoment(endOfChain(chain)) + (await this.#keysOf(chain));
        const saved = `, up to ${state}${host ? `, saved by ${withoutControls(host)}` : ""}`;
        const command = this.#commandFor?.(address);
        return `\n  ${address}${saved}${command === undefined ? "" : `\n    ${command}`}`;
      }),
    );
    return new KvraftError("INVALID_ARGUMENT", `Cannot ${action}: ${cause}; name a file:${lines.join("")}`);
  }

  /** Only a full backup counts its keys, so the text also counts the writes that follow it. */
  async #keysOf(chain: Chain): Promise<string> {
    const { keys, revision } = (await this.lineage.heads.find(chain.name)) ?? {};
    if (keys === undefined) return "";
    const later = endOfChain(chain).revision - (revision ?? 0);
    const when = later === 0 ? "" : ` and then ${later} ${later === 1 ? "write" : "writes"}`;
    return `, ${keys} ${keys === 1 ? "key" : "keys"}${when}`;
  }

  async #withWhole(chains: readonly Chain[], wanted: readonly Chain[]): Promise<Chain[]> {
    const result: Chain[] = [];
    for (const chain of chains)
      result.push(wanted.includes(chain) ? await unabridged(this.#storage, chain) : chain);
    return result;
  }

  /** Returns the best chain for the point, if only one cluster can be meant. */
  async #onlyCluster(begun: readonly Chain[], point: RestorePoint): Promise<Chain> {
    const clusters = [...Map.groupBy(begun, ({ full }) => clusterKeyOf(full)).values()];
    const best = await Promise.all(clusters.map((chains) => this.#bestOf(chains, point)));
    const having = best.filter((chain) => endOfChain(chain).revision >= point.revision);
    // Keep all clusters that have forked from the same one: the intended one may have had the revision without saving it.
    const meant =
      having.length === 1 ? await this.#familyOf(having[0]!, best) : having.length > 0 ? having : best;
    if (meant.length === 1) return meant[0]!;
    const sides: Side[] = [];
    for (const chain of meant) {
      const rivals = await this.#rivalsOf(chain, clusters[best.indexOf(chain)]!, point);
      sides.push(
        ...(rivals.length > 0 ? sidesOf(chain, rivals) : [{ chain, name: chain.name ?? lastNameOf(chain) }]),
      );
    }
    throw await this.question(actionOf(point), `the backups are of ${meant.length} clusters`, sides);
  }

  async #rivalsOf(chosen: Chain, own: readonly Chain[], point: RestorePoint): Promise<Rival[]> {
    return (await this.lineage.rivalsOf(chosen, own, point)).filter(
      ({ chain, isProven }) => isProven || point.revision === Infinity || hasReached(chain.reach, point),
    );
  }

  /**
   * Returns the first chain of each cluster that has forked from the same history as `chosen`, but has backups only after
   * the restore point. It may be the intended cluster, whose retention has removed that point.
   */
  async #laterSidesOf(chosen: Chain, chains: readonly Chain[], begun: readonly Chain[]): Promise<Chain[]> {
    const begunKeys = new Set(begun.map(({ full }) => clusterKeyOf(full)));
    const later = chains.filter(({ name, full }) => name !== undefined && !begunKeys.has(clusterKeyOf(full)));
    const firsts = Array.from(
      Map.groupBy(later, ({ full }) => clusterKeyOf(full)).values(),
      ([first]) => first!,
    );
    const sides: Chain[] = [];
    for (const chain of await this.#familyOf(chosen, [chosen, ...firsts])) {
      const parents = (await this.lineage.heads.find(chain.name))?.writer?.parents;
      if (chain !== chosen && !parents?.includes(clusterKeyOf(chosen.full))) sides.push(chain);
    }
    return sides;
  }

  /** Returns those of the chains whose incarnations have a common past with that of `chain`. */
  async #familyOf(chain: Chain, chains: readonly Chain[]): Promise<Chain[]> {
    const alike = chains.filter(({ full }) => full.clusterId === chain.full.clusterId);
    if (alike.length === 1) return alike;
    const pasts = await Promise.all(
      alike.map(async ({ full, name }) => {
        const parents = (await this.lineage.heads.find(name))?.writer?.parents ?? [];
        return new Set([clusterKeyOf(full), ...parents]);
      }),
    );
    return alike.filter((_, at) => !pasts[at]!.isDisjointFrom(pasts[alike.indexOf(chain)]!));
  }

  async #bestOf(chains: readonly Chain[], point: RestorePoint): Promise<Chain> {
    const reaching = chains.filter(({ name, reach }) => name !== undefined && hasReached(reach, point));
    // For a time, prefer the earliest chain that reaches it, because that chain knows the time of every change before it.
    return reaching.at(point.timeMs === Infinity ? -1 : 0) ?? this.lineage.newestOf(chains);
  }
}

export function causeOf(rivals: readonly Rival[]): string {
  return rivals.some(({ isProven }) => isProven)
    ? "the backups have two histories, because a copy of the cluster has saved here too, or it was reverted to a copy"
    : "a lower revision has a later time, because a clock was wrong, or the cluster was reverted to a copy";
}

function sidesOf(chosen: Chain, rivals: readonly Rival[]): Side[] {
  return [chosen, ...rivals.map(({ chain }) => chain)].map((chain) => ({ chain, name: lastNameOf(chain) }));
}

function passes({ full, path }: Chain, timeMs: number): boolean {
  const times = [full, ...path].map((file) => file.timeMs);
  return times.some((each) => each <= timeMs) && times.some((each) => each > timeMs);
}

function isSameCluster(a: Chain, b: Chain): boolean {
  return clusterKeyOf(a.full) === clusterKeyOf(b.full);
}

function checkReach(chain: Chain, own: readonly Chain[], point: RestorePoint): Chosen["chain"] {
  const { name, reach, stranded, path } = chain;
  const before = own.filter((each) => each.name !== undefined && !isBeyond(each.full, point));
  const last = furthestOf(before.map((each) => each.reach));
  if (name === undefined) throw outOfReach(point, `the full backup of "${stranded!.name}" is missing`, last);
  if (hasReached(reach, point)) return { ...chain, name };
  if (stranded !== undefined)
    throw outOfReach(point, `incremental backup ${path.length + 1} of "${name}" is missing`, last);
  const next = own.find(({ full }) => isBeyond(full, point) && full.revision >= reach.revision)?.full;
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
      first === undefined
        ? "check the directory or the prefix"
        : "choose a later point in time, or an older backup",
  });
}
