import type { KeyCache, KVClient } from "../../../src/client/kv-client.ts";
import { Prng } from "../../../src/env/prng.ts";

const names = [..."abcdef"];

/**
 * The model of the keys that caches follow. Each write replaces all of them by a state that follows from its number. So the
 * number in a cache tells what else it must hold, also after a write with an unknown outcome.
 */
export class CacheModel {
  readonly prefix: string;
  readonly #acknowledged = [];
  readonly #views = [];
  #writes = 0;

  constructor(prefix: string) {
    this.prefix = prefix;
  }

  get viewCount(): number {
    return this.#views.length;
  }

  /** Resolves with the revision. */
  async write(client: KVClient): Promise<number> {
    const number = ++this.#writes;
    const state = new Map(this.#stateOf(number));
    const keys = [...names, "number"].map((name) => this.prefix + name);
    const revision = await client.batch(
      keys.map((key) =>
        state.has(key) ? { type: "put", key, value: state.get(key) } : { type: "delete", key },
      ),
    );
    this.#acknowledged.push({ clusterId: client.clusterId, revision, number });
    return revision;
  }

  /** Notes what the cache holds now, after each change, and at its end. */
  observe({ clusterId }: KVClient, cache: KeyCache): void {
    let earlier = 0;
    const look = () => {
      const { revision } = cache;
      const mark = cache.getRecord(`${this.prefix}number`);
      const number = Number(mark?.valueText ?? 0);
      const isWhole = Bun.deepEquals([...cache], this.#stateOf(number));
      this.#views.push({ clusterId, revision, earlier, number, written: mark?.modified ?? 0, isWhole });
      earlier = revision;
    };
    look();
    cache.onChange(look);
    void cache.ended.then(look);
  }

  problems(): string[] {
    return this.#views.flatMap(({ clusterId, revision, earlier, number, written, isWhole }) => {
      const view = `a cache at revision ${revision} with write ${number}`;
      if (!isWhole || written > revision) return `${view} holds no whole revision`;
      if (revision < earlier) return `${view} was at revision ${earlier} before`;
      return this.#acknowledged
        .filter(
          (write) => write.clusterId === clusterId && write.revision > written && write.revision <= revision,
        )
        .map((write) => `${view} has missed write ${write.number}`);
    });
  }

  /** Some values are so large that a revision takes several pages. */
  #stateOf(number: number): string[][] {
    if (number === 0) return [];
    const prng = new Prng(number);
    const entries = names
      .filter(() => prng.chance(2, 3))
      .map((name) => [name, `${number}`.padEnd(prng.chance(1, 8) ? 300_000 : 1)]);
    return [...entries, ["number", `${number}`]].map(([name, value]) => [this.prefix + name, value]);
  }
}
