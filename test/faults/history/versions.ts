/** The record of a key in the model of the database. */
export interface ModelRecord {
  readonly value: string;
  readonly created: number;
  readonly modified: number;
  readonly count: number;
}

/** The changes of one revision: for each changed key its new record, or undefined if the key was deleted. */
export type Changes = ReadonlyMap<string, ModelRecord | undefined>;

/** The keys from `start` on and before `end`. Without `end` there is no upper bound. */
export interface Span {
  readonly start: string;
  readonly end?: string | undefined;
}

/** The content of the database after one revision. */
export interface Content {
  get(key: string): ModelRecord | undefined;
  /** Returns the existing keys of a span, in order. */
  keysIn(span: Span): string[];
}

interface Version {
  readonly revision: number;
  readonly record: ModelRecord | undefined;
}

/**
 * A simple model of the database that keeps all versions of all keys. Keys are compared as JavaScript compares strings.
 * For ASCII this is the order of the database.
 */
export class Versions {
  readonly #versions = new Map<string, Version[]>();
  /** All keys that ever existed, in order. */
  readonly #keys: string[] = [];
  readonly #changes = new Map<number, Changes>();
  #revision: number;

  /** `revision` is the revision of the empty database. */
  constructor(revision = 1) {
    this.#revision = revision;
  }

  /** The last revision that changed something. */
  get revision(): number {
    return this.#revision;
  }

  /** Adds the changes of a later revision. Revisions between this one and the last one changed nothing. */
  commit(revision: number, changes: Changes): void {
    if (revision <= this.#revision) throw new Error(`revision ${revision} does not follow ${this.#revision}`);
    this.#revision = revision;
    this.#changes.set(revision, changes);
    for (const [key, record] of changes) {
      const versions = this.#versions.get(key);
      if (versions !== undefined) versions.push({ revision, record });
      else {
        this.#versions.set(key, [{ revision, record }]);
        this.#keys.splice(this.#placeOf(key), 0, key);
      }
    }
  }

  /** Returns a copy that also has these changes. It takes time for each revision, so it is meant for a few revisions. */
  with(revision: number, changes: Changes): Versions {
    const copy = new Versions(0);
    for (const [each, earlier] of this.#changes) copy.commit(each, earlier);
    copy.commit(revision, changes);
    return copy;
  }

  changesAt(revision: number): Changes | undefined {
    return this.#changes.get(revision);
  }

  /** Returns the first later revision that changed something, or Infinity. A restore skips 2^32 revisions. */
  revisionAfter(revision: number): number {
    if (this.#changes.has(revision + 1)) return revision + 1;
    return this.#changes.keys().find((each) => each > revision) ?? Infinity;
  }

  /** Returns the content right after this revision. */
  at(revision: number): Content {
    return {
      get: (key) => this.#get(key, revision),
      keysIn: ({ start, end }) => {
        const to = end === undefined ? this.#keys.length : this.#placeOf(end);
        const keys = this.#keys.slice(this.#placeOf(start), to);
        return keys.filter((key) => this.#get(key, revision) !== undefined);
      },
    };
  }

  #get(key: string, revision: number): ModelRecord | undefined {
    const versions = this.#versions.get(key) ?? [];
    let [from, to] = [0, versions.length];
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (versions[middle]!.revision <= revision) from = middle + 1;
      else to = middle;
    }
    return versions[from - 1]?.record;
  }

  /** Returns the position of the first key that is equal to `key` or comes after it. */
  #placeOf(key: string): number {
    let [from, to] = [0, this.#keys.length];
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (this.#keys[middle]! < key) from = middle + 1;
      else to = middle;
    }
    return from;
  }
}
