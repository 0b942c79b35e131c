import type { EventPage, Selection } from "../../kv/history/watch-messages.ts";
import { emptyBytes, equalBytes } from "../../lib/bytes.ts";
import { objectBytes, sharedBytesMax, sharedMs } from "./watch-limits.ts";
import type { Position, Watcher } from "./watcher.ts";

/** A page of events for a watcher, and the position at which the watcher's next page starts. */
export interface Step extends Position {
  readonly page: EventPage;
  /** About how many bytes the events of the page have. */
  readonly bytes: number;
  /** Whether the page ends with the newest event that its bucket had when the page was made. */
  readonly isNewest: boolean;
}

/** Keeps the last pages, for other watchers with the same selection and the same position. */
export class SharedPages {
  readonly #steps = new Map<
    string,
    { readonly selection: Selection; readonly step: Step; readonly atMs: number }
  >();
  #bytes = 0;

  find(watcher: Watcher, nowMs: number): Step | undefined {
    const kept = this.#steps.get(nameOf(watcher));
    if (kept === undefined || !isSame(kept.selection, watcher.selection)) return undefined;
    // A late watcher needs a larger page. With the small pages of the others, it would never catch up.
    return kept.step.isNewest && nowMs - kept.atMs > sharedMs ? undefined : kept.step;
  }

  keep(watcher: Watcher, step: Step, atMs: number): void {
    if (watcher.bucket.watcherCount === 1) return;
    if (this.#bytes >= sharedBytesMax) this.clear();
    this.#bytes += step.bytes + objectBytes * (1 + step.page.events.length);
    this.#steps.set(nameOf(watcher), { selection: watcher.selection, step, atMs });
  }

  clear(): void {
    this.#steps.clear();
    this.#bytes = 0;
  }
}

function nameOf({ bucket, revision, passed }: Watcher): string {
  return `${bucket.number} ${revision} ${passed}`;
}

function isSame(a: Selection, b: Selection): boolean {
  return (
    a.withPrevious === b.withPrevious &&
    a.kinds.length === b.kinds.length &&
    a.kinds.every((kind, at) => kind === b.kinds[at]) &&
    equalBytes(a.range.start, b.range.start) &&
    // Empty bytes can stand for a missing `end`: a watch whose `end` is really empty is refused when it opens.
    equalBytes(a.range.end ?? emptyBytes, b.range.end ?? emptyBytes)
  );
}
