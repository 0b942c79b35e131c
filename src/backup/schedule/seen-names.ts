import { chainPrefixIn } from "../chain/chain-list.ts";
import { parseIncrementName } from "../chain/increment-name.ts";

/** An increment with a higher number is kept by its name. */
const numberMax = 1 << 20;

/** A set of names of backup files, in which an increment takes four bytes: its checksum, at the index of its number. */
export class SeenNames {
  readonly #checksums = new Map<string, Uint32Array>();
  /** The other files, and further increments with a number that is taken. */
  readonly #others = new Set<string>();

  has(name: string): boolean {
    const place = placeOf(name);
    return (
      (place && this.#checksums.get(chainPrefixIn(name))?.[place.number] === place.checksum) ||
      this.#others.has(name)
    );
  }

  add(name: string): void {
    const place = placeOf(name);
    let checksums = this.#checksums.get(chainPrefixIn(name)) ?? new Uint32Array(0);
    const known = (place && checksums[place.number]) ?? 0;
    if (place === undefined || (known !== 0 && known !== place.checksum)) return void this.#others.add(name);
    if (place.number >= checksums.length) {
      const longer = new Uint32Array(Math.ceil(1.25 * place.number) + 16);
      longer.set(checksums);
      checksums = longer;
      this.#checksums.set(chainPrefixIn(name), longer);
    }
    checksums[place.number] = place.checksum;
  }

  /** Forgets all names that begin with a `chainPrefix`. */
  deleteChain(prefix: string): void {
    this.#checksums.delete(prefix);
    for (const name of this.#others) if (name.startsWith(prefix)) this.#others.delete(name);
  }
}

function placeOf(name: string): { readonly number: number; readonly checksum: number } | undefined {
  const increment = parseIncrementName(name);
  if (increment === undefined || increment.number > numberMax) return undefined;
  const checksum = Number.parseInt(increment.checksum, 16);
  return checksum === 0 ? undefined : { number: increment.number, checksum };
}
