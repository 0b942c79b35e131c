import { compare } from "../../client/writes/comparisons.ts";
import { operations } from "../../client/writes/operations.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { Client } from "../context.ts";

export const requestKinds = ["put", "get", "scan", "txn"] as const;
export type BenchRequestKind = (typeof requestKinds)[number];

export const distributions = ["uniform", "zipf", "sequential"] as const;

export interface WorkloadOptions {
  /** The prefix of all keys that the benchmark reads or writes. */
  readonly prefix: string;
  readonly keyCount: number;
  readonly distribution: (typeof distributions)[number];
  readonly valueBytesMin: number;
  readonly valueBytesMax: number;
  /** The relative frequency of each kind of request. */
  readonly mix: Partial<Record<BenchRequestKind, number>>;
  /** The most records that one scan reads. */
  readonly scanKeys: number;
}

/** The number of values that are prepared in advance, as slices of one random buffer, and reused by all writes. */
const valueCount = 4096;
/** The size limits for each batch that `fill` writes: a number of keys, and an approximate number of bytes. */
const batchKeysMax = 500;
const batchBytes = 128 * 1024;
const batchesInFlight = 4;

/** Chooses the kinds, keys and values of the requests of a benchmark. */
export class Workload {
  readonly #options: WorkloadOptions;
  readonly #values: readonly Bytes[];
  /** The cumulative weights of `requestKinds`, for picking a kind at random. Example: the weights 1, 3, 2 give 1, 4, 6. */
  readonly #weightSums: number[] = [];
  #serial = 0;

  constructor(options: WorkloadOptions) {
    this.#options = options;
    const { valueBytesMin, valueBytesMax, mix } = options;
    const random = crypto.getRandomValues(new Uint8Array(valueBytesMax + valueCount));
    this.#values = Array.from({ length: valueCount }, (_, start) =>
      random.subarray(start, start + valueBytesMin + randomBelow(valueBytesMax - valueBytesMin + 1)),
    );
    for (const kind of requestKinds) this.#weightSums.push((this.#weightSums.at(-1) ?? 0) + (mix[kind] ?? 0));
  }

  nextKind(): BenchRequestKind {
    const drawn = Math.random() * this.#weightSums.at(-1)!;
    let at = 0;
    while (drawn >= this.#weightSums[at]!) at++;
    return requestKinds[at]!;
  }

  /**
   * Picks the key for the next request. With the `zipf` distribution, the n-th key's chance is about proportional to 1/n.
   */
  nextKey(): string {
    const { distribution, keyCount } = this.#options;
    if (distribution === "sequential") return this.#keyAt(this.#serial++ % keyCount);
    if (distribution === "zipf") return this.#keyAt(Math.floor((keyCount + 1) ** Math.random()) - 1);
    return this.#keyAt(randomBelow(keyCount));
  }

  send(kind: BenchRequestKind, client: Client): PromiseLike<unknown> {
    const key = this.nextKey();
    switch (kind) {
      case "put":
        return client.put(key, this.#nextValue());
      case "get":
        return client.getBytes(key);
      case "scan":
        return this.#scan(client, key);
      case "txn":
        return this.#compareAndPut(client, key);
    }
  }

  /** Creates the benchmark's keys in batches, starting at key number `from`. Stops early if `goesOn` returns false. */
  async fill(client: Client, goesOn: (done: number) => boolean, from = 0): Promise<void> {
    const { keyCount, valueBytesMax } = this.#options;
    const batchKeys = Math.min(batchKeysMax, Math.ceil(batchBytes / valueBytesMax));
    let next = from;
    const nextPut = () => ({ type: "put", key: this.#keyAt(next++), value: this.#nextValue() }) as const;
    const write = async () => {
      try {
        while (next < keyCount && goesOn(next))
          await client.batch(Array.from({ length: Math.min(batchKeys, keyCount - next) }, nextPut));
      } finally {
        // If this loop fails, stop the parallel `write` loops too, or they would keep adding keys during the cleanup.
        next = keyCount;
      }
    };
    await Promise.all(Array.from({ length: batchesInFlight }, write));
  }

  async #scan(client: Client, start: string): Promise<void> {
    const { keyCount, scanKeys } = this.#options;
    for await (const _ of client.scan({ start, end: this.#keyAt(keyCount), limit: scanKeys }));
  }

  async #compareAndPut(client: Client, key: string): Promise<void> {
    const exists = compare.createdOf(key).isGreater(0);
    await client.transaction().if(exists).then(operations.put(key, this.#nextValue()));
  }

  #keyAt(number: number): string {
    return this.#options.prefix + String(number).padStart(12, "0");
  }

  #nextValue(): Bytes {
    return this.#values[randomBelow(valueCount)]!;
  }
}

function randomBelow(limit: number): number {
  return Math.floor(Math.random() * limit);
}
