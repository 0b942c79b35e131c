import { expect } from "bun:test";
import { type Manifest, readManifest } from "../../../src/leveldb/manifest.ts";
import type { StoreOptions } from "../../../src/leveldb/options.ts";
import { directory, TextStore } from "./text-store.ts";

export function keyOf(place: number): string {
  return `key${String(place).padStart(4, "0")}`;
}

export function manifestOf(db: TextStore): Manifest {
  return readManifest(db.disk, directory);
}

/** A store and its model. Writes go to both. */
export class TwinStore {
  readonly db: TextStore;
  readonly values = new Map<string, string>();

  constructor(options: StoreOptions = {}) {
    this.db = new TextStore(options);
  }

  put(key: string, value: string): void {
    this.db.put(key, value);
    this.values.set(key, value);
  }

  delete(key: string): void {
    this.db.delete(key);
    this.values.delete(key);
  }

  all(): string {
    const pairs = [...this.values].sort(([a], [b]) => (a < b ? -1 : 1));
    return pairs.map(([key, value]) => `${key}=${value}`).join(" ");
  }

  check(where?: string): void {
    expect(this.db.all(), where).toBe(this.all());
  }
}

/**
 * Builds a store with runs that overlap and have deletions. They are waiting to be merged into one. The files are so
 * small that the merge has several steps, and a step several slices.
 */
export function unmergedStore(runs: number, keys: number): TwinStore {
  const twin = new TwinStore({ tableBytesMax: 8_000, runsMax: 4 });
  for (let run = 0; run < runs; run++) {
    for (let place = run; place < keys; place += run + 1) {
      if ((place + run) % 7 === 3) twin.delete(keyOf(place));
      else twin.put(keyOf(place), `run ${run} of ${place}`);
    }
    twin.db.flushOnly();
  }
  return twin;
}
