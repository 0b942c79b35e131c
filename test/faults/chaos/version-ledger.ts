import type { KeyRecord } from "../../../src/client/kv-client.ts";
import type { Operation } from "../history/operation.ts";

/** The numbers of puts to one key. */
interface Puts {
  acknowledged: number;
  unknown: number;
}

/**
 * Counts the puts to keys that are never deleted. Each acknowledged put makes one version, and each put of unknown
 * outcome makes one or none. The database counts the versions of each key, so a lost write or a repeated one gives a
 * wrong number.
 */
export class VersionLedger {
  readonly #puts = new Map<string, Puts>();

  add({ operation, key, outcome }: Operation): void {
    if (operation !== "put") return;
    const puts = this.#puts.get(key) ?? { acknowledged: 0, unknown: 0 };
    this.#puts.set(key, puts);
    if (outcome === "ok") puts.acknowledged++;
    if (outcome === "unknown") puts.unknown++;
  }

  get keys(): string[] {
    return [...this.#puts.keys()];
  }

  /** Returns the problem of a key, or undefined when its number of versions is possible. */
  problemOf(key: string, record: KeyRecord | undefined): string | undefined {
    const { acknowledged, unknown } = this.#puts.get(key)!;
    const count = record?.count ?? 0;
    if (count >= acknowledged && count <= acknowledged + unknown) return undefined;
    const what = count < acknowledged ? "a write was lost" : "a write was done twice";
    return (
      `"${key}": ${what}: found ${count} versions, wanted ${acknowledged} (acknowledged) ` +
      `to ${acknowledged + unknown} (with those of unknown outcome)`
    );
  }
}
