import type { WatchEvent, WatchUpdate } from "../../../src/client/kv-client.ts";
import { assert } from "../../../src/lib/assert.ts";
import { brief } from "./database-operation.ts";
import { modelOfRecord } from "./model-of.ts";
import type { ModelRecord, Span, Versions } from "./versions.ts";

/** The events that a watch asked for. */
export interface Watched extends Span {
  readonly types?: readonly WatchEvent["type"][];
  readonly previous: boolean;
}

/** The one history of events. */
export interface EventHistory {
  readonly versions: Versions;
  /** The revisions whose deletions have the type `expired`. */
  readonly expiredRevisions: ReadonlySet<number>;
}

/** Compares the updates of one watch with the one history: complete, in order, whole revisions, nothing twice. */
export class WatchChecker {
  readonly #versions: Versions;
  readonly #expiredRevisions: ReadonlySet<number>;
  readonly #watched: Watched;
  readonly #from: number;
  /** The revision of the last update. */
  upTo = 0;

  constructor({ versions, expiredRevisions }: EventHistory, watched: Watched, from: number) {
    this.#versions = versions;
    this.#expiredRevisions = expiredRevisions;
    this.#watched = watched;
    this.#from = from;
  }

  /** The first revision whose events the watch has not got. */
  get next(): number {
    return Math.max(this.#from, this.upTo + 1);
  }

  /** Throws when the update is not the next one of this watch. */
  check({ revision, events }: WatchUpdate): void {
    const what = events.length === 0 ? "progress" : "events";
    assert(
      revision <= this.#versions.revision,
      `a watch gets ${what} of revision ${revision}, which does not exist`,
    );
    const least = events.length === 0 ? this.upTo : this.next;
    assert(
      revision >= least,
      `a watch goes back: it gets ${what} of revision ${revision}, wanted ${least} or later`,
    );
    for (let at = this.next; at <= revision; at++) {
      const found = at === revision ? events.map(lineOfEvent) : [];
      compare(
        `a watch that gets ${what} of revision ${revision} has the events of revision ${at}`,
        found,
        this.#linesAt(at),
      );
    }
    this.upTo = revision;
  }

  /** Throws when these events of `follow` are not the keys that existed before the first revision. */
  checkInitial(events: readonly WatchEvent[]): void {
    const content = this.#versions.at(this.#from - 1);
    const wanted = content
      .keysIn(this.#watched)
      .map((key) => lineOf("put", content.get(key)!.modified, key, content.get(key)));
    compare(`follow begins with the keys of revision ${this.#from - 1}`, events.map(lineOfEvent), wanted);
  }

  #linesAt(revision: number): string[] {
    const { start, end, types, previous } = this.#watched;
    const deletion = this.#expiredRevisions.has(revision) ? "expired" : "delete";
    return [...(this.#versions.changesAt(revision) ?? [])].flatMap(([key, record]) => {
      const type = record === undefined ? deletion : "put";
      if (key < start || (end !== undefined && key >= end) || types?.includes(type) === false) return [];
      return lineOf(
        type,
        revision,
        key,
        record,
        previous ? this.#versions.at(revision - 1).get(key) : undefined,
      );
    });
  }
}

/** The model does not know the order within a revision. test/cluster/service/watches.model.test.ts checks that order. */
function compare(rule: string, found: string[], wanted: string[]): void {
  if (found.sort().join() !== wanted.sort().join())
    assert(false, `${rule}: found ${brief(found)}, wanted ${brief(wanted)}`);
}

function lineOfEvent({ type, revision, keyText, record, previous }: WatchEvent): string {
  return lineOf(
    type,
    revision,
    keyText,
    record && modelOfRecord(record),
    previous && modelOfRecord(previous),
  );
}

function lineOf(
  type: string,
  revision: number,
  key: string,
  record?: ModelRecord,
  previous?: ModelRecord,
): string {
  const [now, before] = [record, previous].map((each) =>
    Object.entries(each ?? {})
      .filter(([, value]) => value !== undefined)
      .sort()
      .join(" "),
  );
  return `${revision} ${type} ${key} (${now}) after (${before})`;
}
