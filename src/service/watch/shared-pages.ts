import { emptyBytes, equalBytes } from "../../lib/bytes.ts";
import type { Selection } from "../../wire/history/watch-messages.ts";
import { objectBytes, sharedMs, sharedPageBytesMax } from "./watch-limits.ts";
import type { Position, Watcher, WatchPage } from "./watcher.ts";

/** A page of events for a watcher, and the position at which the watcher's next page starts. */
export interface Step extends Position {
  readonly page: WatchPage;
  /** The approximate encoded size of the page's events, in bytes. */
  readonly bytes: number;
  /** True if the page brings its watcher up to date: no newer event was waiting when the page was built. */
  readonly isNewest: boolean;
}

/** Caches recently built pages of events, so that watchers with the same filter and history position can reuse them. */
export class SharedPages {
  readonly #steps = new Map<
    string,
    { readonly selection: Selection; readonly step: Step; readonly atMs: number; readonly scale: number }
  >();
  #bytes = 0;

  find(watcher: Watcher, nowMs: number): Step | undefined {
    const kept = this.#steps.get(nameOf(watcher));
    if (kept === undefined || !isSame(kept.selection, watcher.selection)) return undefined;
    if (kept.scale < watcher.scale && !kept.step.isNewest) return undefined;
    // A page with `isNewest` ends at the event that was the newest when the page was built, so it is usually small. Reuse
    // such a page for only `sharedMs`. A watcher that asks for it later has fallen behind, and needs larger pages to catch
    // up.
    return kept.step.isNewest && nowMs - kept.atMs > sharedMs ? undefined : kept.step;
  }

  keep(watcher: Watcher, step: Step, atMs: number): void {
    if (watcher.bucket.watcherCount === 1) return;
    if (this.#bytes >= sharedPageBytesMax) this.clear();
    this.#bytes += step.bytes + objectBytes * (1 + step.page.events.length);
    this.#steps.set(nameOf(watcher), { selection: watcher.selection, step, atMs, scale: watcher.scale });
  }

  clear(): void {
    this.#steps.clear();
    this.#bytes = 0;
  }
}

function nameOf({ bucket, revision, part, passed }: Watcher): string {
  return `${bucket.number} ${revision} ${part} ${passed}`;
}

function isSame(a: Selection, b: Selection): boolean {
  return (
    a.withPrevious === b.withPrevious &&
    a.mayLackPrevious === b.mayLackPrevious &&
    a.withOrigins === b.withOrigins &&
    a.kinds.length === b.kinds.length &&
    a.kinds.every((kind, at) => kind === b.kinds[at]) &&
    equalBytes(a.range.start, b.range.start) &&
    // Treat a missing `end` (no upper bound) as empty bytes. This is safe, because a watch's `end` is never empty.
    equalBytes(a.range.end ?? emptyBytes, b.range.end ?? emptyBytes)
  );
}
