import type { ScanOptions } from "../reads/range-reads.ts";
import type { Scan } from "../reads/scan.ts";
import type { ScannedRecord } from "../reads/scanned-record.ts";
import type { CauseOption, DelayWarning } from "./delay-warning.ts";
import type { Watch } from "./open-watch.ts";
import { WatchEvent, type WatchUpdate } from "./watch-event.ts";
import { type FollowOptions, selectionOf, type WatchOptions } from "./watch-options.ts";

export interface FollowUpdate extends WatchUpdate {
  /**
   * True if the events come from the initial scan. That scan reports each existing key as a put, with the revision of the
   * key's last change.
   */
  readonly isInitial: boolean;
  /**
   * Whether the updates so far, including this one, form a full copy of the key range at `revision`. Becomes true with the
   * last update of the initial scan, and stays true.
   */
  readonly isComplete: boolean;
}

/** The calls that following a range needs. */
export interface RangeReader {
  scan(options: ScanOptions): Scan<ScannedRecord>;
  watch(options: WatchOptions & CauseOption): Watch;
}

/** `follow` first scans the existing keys, and yields them in batches. A batch ends at this many keys or bytes. */
const initialKeysMax = 1000;
const initialBytes = 1024 * 1024;

/** Scans a range, and then watches it from the revision after the scan. Throws TypeError when an option is not valid. */
export function follow(
  client: RangeReader,
  warning: DelayWarning,
  options: FollowOptions,
): AsyncGenerator<FollowUpdate, undefined> {
  const { start, end } = selectionOf(options).range;
  const { key: _key, prefix: _prefix, ...others } = options;
  const checked = { ...others, start, ...(end && { end }) };
  return updatesOf(client.scan({ ...checked, stale: false }), warning, (from) =>
    client.watch({ ...checked, from }),
  );
}

async function* updatesOf(
  scan: Scan<ScannedRecord>,
  warning: DelayWarning,
  watchFrom: (from: number) => Watch,
): AsyncGenerator<FollowUpdate, undefined> {
  let events: WatchEvent[] = [];
  let bytes = 0;
  const endWait = warning.awaitFirstRead();
  try {
    for await (const record of scan) {
      endWait();
      if (events.length === initialKeysMax || bytes >= initialBytes) {
        yield { revision: scan.revision!, events, isInitial: true, isComplete: false };
        [events, bytes] = [[], 0];
      }
      events.push(new WatchEvent("put", record.modified, record.key, record));
      bytes += record.key.length + record.value.length;
    }
  } finally {
    endWait();
  }
  const revision = scan.revision!;
  const watch = watchFrom(revision + 1);
  try {
    await watch.started;
    yield { revision, events, isInitial: true, isComplete: true };
    for await (const update of watch) yield { ...update, isInitial: false, isComplete: true };
  } finally {
    watch.close();
  }
}
