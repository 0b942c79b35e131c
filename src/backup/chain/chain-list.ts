/**
 * Lists the chains of a storage in memory that grows with the chains, and not with their files. A month of continuous
 * backups is half a million files.
 */
import type { BackupStorage, StoredFile } from "../../env/storage/storage.ts";
import { type Chain, chainsOf } from "./chains.ts";
import { chainPrefix, type IncrementName, parseIncrementName } from "./increment-name.ts";

type Lister = Pick<BackupStorage, "list">;
type Named = IncrementName & { readonly name: string };

export interface ChainList {
  /** All files, except the increments that abridged chains leave out. Those that such a chain keeps have the size 0. */
  readonly files: readonly StoredFile[];
  /** The prefixes of the abridged chains, for `chainsOf`. */
  readonly abridged: ReadonlySet<string>;
}

/** An abridged chain keeps this many increments at each end, which is where it overlaps its neighbours. */
const keptAtEnd = 3;
/** A longer chain is abridged, unless it has a gap or a branch. */
const shortChainFiles = 2 * keptAtEnd + 2;
/** Up to this many increments in all, no chain is abridged, which spares further listings. */
const keptFilesMax = 2_000;

/** What is known of a chain's increments, which may come in any order. */
class Outline {
  #count = 0;
  /** The sum of what each increment names as its predecessor, less the sum of what each increment is. */
  #links = 0;
  #first: Named[] = [];
  #last: Named[] = [];
  #earliest: Named;
  #latest: Named;

  constructor(some: Named) {
    [this.#earliest, this.#latest] = [some, some];
  }

  add(increment: Named): void {
    const { number, previous, checksum, timeMs } = increment;
    this.#count++;
    this.#links =
      (this.#links + (number === 1 ? 0 : linkOf(number - 1, previous)) - linkOf(number, checksum)) | 0;
    if (number <= keptAtEnd) this.#first = [...this.#first, increment].slice(-keptAtEnd);
    if (this.#last.length < keptAtEnd || number > this.#last[0]!.number)
      this.#last = [...this.#last, increment].sort((a, b) => a.number - b.number).slice(-keptAtEnd);
    if (timeMs < this.#earliest.timeMs) this.#earliest = increment;
    if (timeMs > this.#latest.timeMs) this.#latest = increment;
  }

  /** Whether the increments are many, and follow each other from the first one on. */
  get mayBeAbridged(): boolean {
    const { number, checksum } = this.#last.at(-1)!;
    const isLinked = ((this.#links + linkOf(number, checksum)) | 0) === 0;
    return this.#count > shortChainFiles && this.#count === number && isLinked;
  }

  get kept(): StoredFile[] {
    const kept = new Set([...this.#first, this.#earliest, this.#latest, ...this.#last]);
    return Array.from(kept, ({ name }) => ({ name, bytes: 0 }));
  }
}

function linkOf(number: number, checksum: string): number {
  return Math.imul(Number.parseInt(checksum, 16) ^ Math.imul(number, 0x85eb_ca6b), 2 * number + 1);
}

/** Lists the files whose names begin with `prefix`. `visit` gets each of the names. */
export async function listChains(
  storage: Lister,
  prefix = "",
  visit?: (name: string) => void,
): Promise<ChainList> {
  const outlines = new Map<string, Outline>();
  let spareFiles = keptFilesMax;
  const listed = await storage.list(prefix, (name) => {
    visit?.(name);
    const increment = parseIncrementName(name);
    if (increment === undefined) return true;
    const named = { ...increment, name };
    const outline = outlines.get(chainPrefixIn(name)) ?? new Outline(named);
    outlines.set(chainPrefixIn(name), outline);
    outline.add(named);
    return --spareFiles >= 0;
  });
  if (spareFiles >= 0) return { files: listed, abridged: new Set() };
  const abridged = new Set([...outlines].flatMap(([key, { mayBeAbridged }]) => (mayBeAbridged ? key : [])));
  const isOfOthers = (name: string): boolean =>
    outlines.has(chainPrefixIn(name)) &&
    !abridged.has(chainPrefixIn(name)) &&
    parseIncrementName(name) !== undefined;
  const files = [
    ...listed.filter(({ name }) => parseIncrementName(name) === undefined),
    ...[...abridged].flatMap((key) => outlines.get(key)!.kept),
    ...(abridged.size < outlines.size ? await storage.list(prefix, isOfOthers) : []),
  ];
  return { files, abridged };
}

/** Returns the `chainPrefix` of an increment's chain. */
export function chainPrefixIn(name: string): string {
  return name.slice(0, name.indexOf(".") + 1);
}

/** Returns a chain with all its increments. If it is abridged, they are listed again, so it may have grown. */
export async function unabridged(storage: Lister, chain: Chain): Promise<Chain> {
  if (chain.isAbridged !== true) return chain;
  const { name, full } = chain;
  const increments = await storage.list(chainPrefix(full), (each) => parseIncrementName(each) !== undefined);
  const [whole] = chainsOf([
    ...increments,
    ...(name === undefined ? [] : [{ name, bytes: 0, origin: full }]),
  ]);
  // Retention may have removed the chain meanwhile. Then its files are missed when they are read.
  const { isAbridged: _, ...known } = chain;
  return { ...(whole ?? known), full };
}
