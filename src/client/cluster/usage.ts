import { adminCalls } from "../../api/admin-calls.ts";
import { compareBytes, equalBytes, fromUtf8 } from "../../lib/bytes.ts";
import {
  addSize,
  largestKeysMax,
  type NamedSize,
  slashByte,
  spaceOf,
  type UsagePage,
  type UsagePlace,
  usageDepthMax,
} from "../../wire/reports/usage-page.ts";
import { bytesOf, type GivenBytes, keepBytes } from "../arguments/given-bytes.ts";
import { checkWhole } from "../arguments/given-numbers.ts";
import { checkOptions, optionsOf } from "../arguments/unknown-options.ts";
import type { CallOptions } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";

export interface UsageOptions extends CallOptions {
  /** Measures only the keys that begin with these bytes. Default: all keys. */
  readonly prefix?: GivenBytes | undefined;
  /** How many levels of prefixes below `prefix` are listed, from 0 to 32. A level ends with a separator. Default: 1. */
  readonly depth?: number | undefined;
  /** Called several times a second with what has been measured so far. */
  readonly onProgress?: (sum: Space) => void;
}

export interface Space {
  /** The number of keys that exist. */
  readonly keys: number;
  /** The bytes of these keys and their values. */
  readonly liveBytes: number;
  /** The bytes of older versions and of deleted keys, which a compaction would discard. */
  readonly historyBytes: number;
}

export interface Usage extends Space {
  /** The 1,000 largest prefixes that end with `/`, largest first. Each includes the longer ones. */
  readonly prefixes: readonly (Space & { readonly prefix: Uint8Array; readonly prefixText: string })[];
  /** How many smaller prefixes are left out. */
  readonly omittedPrefixes: number;
  /** The same for keys that another of the servers' `keySeparators` divides, such as `session:42`. */
  readonly otherPrefixes: Usage["prefixes"];
  readonly omittedOtherPrefixes: number;
  /** The 20 keys that take the most space with their history. `keys` is 0 for a deleted one. */
  readonly largestKeys: readonly (Space & { readonly key: Uint8Array; readonly keyText: string })[];
  /** The size of the whole store and log of the server that has answered. The quota limits this. */
  readonly diskBytes: number;
}

const prefixesMax = 1000;
const action = "measure the space";

export async function measureUsage(core: ClientCore, options: UsageOptions): Promise<Usage> {
  checkOptions(action, options, optionsOf.usage);
  const { prefix: given = "", depth = 1, onProgress } = options;
  checkWhole("depth", depth, 0);
  if (depth > usageDepthMax) throw new TypeError(`depth is ${depth}, must be at most ${usageDepthMax}`);
  const prefix = bytesOf(keepBytes("key", given));
  const total: NamedSize = { name: prefix, keys: 0, liveBytes: 0, historyBytes: 0 };
  const [bySlash, byOthers] = [new PrefixSums(prefix.length), new PrefixSums(prefix.length)];
  let largest: NamedSize[] = [];
  for (let place: UsagePlace | undefined; ;) {
    const page: UsagePage = await core.calls.ask(action, adminCalls.usage, { prefix, depth, place }, options);
    for (const sum of page.prefixes) {
      addSize(total, sum);
      (sum.name.at(-1) === slashByte ? bySlash : byOthers).add(sum);
    }
    largest = largestOf([...largest, ...page.largest], largestKeysMax);
    const { name: _, ...sum } = total;
    onProgress?.(sum);
    place = page.next;
    if (place !== undefined) continue;
    const [prefixes, otherPrefixes] = [bySlash.largest(), byOthers.largest()];
    const largestKeys = largest.map(({ name, ...size }) => ({ key: name, keyText: fromUtf8(name), ...size }));
    return {
      ...sum,
      prefixes,
      omittedPrefixes: bySlash.count - prefixes.length,
      otherPrefixes,
      omittedOtherPrefixes: byOthers.count - otherPrefixes.length,
      largestKeys,
      diskBytes: page.diskBytes,
    };
  }
}

function largestOf(sizes: NamedSize[], count: number): NamedSize[] {
  return sizes.sort((a, b) => spaceOf(b) - spaceOf(a) || compareBytes(a.name, b.name)).slice(0, count);
}

/**
 * Adds the size of each prefix to its parent prefixes. Prefixes arrive in key order, so one stack per separator is enough.
 */
class PrefixSums {
  count = 0;
  readonly #prefixBytes: number;
  readonly #paths = new Map<number, NamedSize[]>();
  #finished: NamedSize[] = [];

  constructor(prefixBytes: number) {
    this.#prefixBytes = prefixBytes;
  }

  add(sum: NamedSize): void {
    const { name } = sum;
    if (name.length <= this.#prefixBytes) return;
    const separator = name.at(-1)!;
    const path = this.#paths.get(separator) ?? [];
    this.#paths.set(separator, path);
    const contains = (above: NamedSize): boolean =>
      equalBytes(name.subarray(0, above.name.length), above.name);
    while (path.length > 0 && !contains(path.at(-1)!)) this.#finished.push(path.pop()!);
    if (this.#finished.length > 2 * prefixesMax) this.#finished = largestOf(this.#finished, prefixesMax);
    for (let at = Math.max(1, path.at(-1)?.name.length ?? this.#prefixBytes); at < name.length; at++) {
      if (name[at] !== separator) continue;
      path.push({ name: name.slice(0, at + 1), keys: 0, liveBytes: 0, historyBytes: 0 });
      this.count++;
    }
    for (const above of path) addSize(above, sum);
  }

  largest(): Usage["prefixes"] {
    const all = [this.#finished, ...this.#paths.values()].flat();
    return largestOf(all, prefixesMax).map(({ name, ...size }) => ({
      prefix: name,
      prefixText: fromUtf8(name),
      ...size,
    }));
  }
}
