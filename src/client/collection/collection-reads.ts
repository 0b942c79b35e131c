/** The options and the results of a collection's scans and watches. */

import type { ArrayKey, CollectionKey, InCollection } from "../arguments/array-key.ts";
import type { GivenBytes } from "../arguments/given-bytes.ts";
import { isRange } from "../arguments/given-range.ts";
import { checkOptions, type KnownOptions } from "../arguments/unknown-options.ts";
import { KVError } from "../kv-error.ts";
import { checkListener } from "../notify.ts";
import type { ScanOptions } from "../reads/range-reads.ts";
import type { ScannedRecord } from "../reads/scanned-record.ts";
import type { Watch } from "../watch/open-watch.ts";
import type { WatchEvent } from "../watch/watch-event.ts";
import type { WatchOptions } from "../watch/watch-options.ts";
import type { CollectionEvent } from "./collection-cache.ts";
import type { CollectionCodec } from "./collection-codec.ts";
import type { CollectionEntry } from "./collection-entry.ts";

export interface InvalidValueOption {
  /** Skips each invalid value, and gets its error, `NotValid` or `NotJson`. Default: the loop throws that error. */
  readonly onInvalid?: ((error: KVError) => void) | undefined;
}

export interface CollectionScanOptions
  extends InCollection<Omit<ScanOptions, "keysOnly">>,
    InvalidValueOption {
  /** Continues after this key, in the direction of the scan. Pass the `key` of the last entry of the previous page. */
  readonly after?: GivenBytes | ArrayKey | undefined;
}

export interface CollectionWatchOptions extends InCollection<WatchOptions>, InvalidValueOption {
  /** Watches only this key. This option cannot be combined with `prefix`, `start` or `end`. */
  readonly key?: CollectionKey;
}

/** A change of a key. `previous` is the value before it, with the option `previous`. See `WatchEvent` for the rest. */
export type CollectionWatchEvent<Value> = CollectionEvent<Value> &
  Pick<WatchEvent, "timeMs" | "user"> & { readonly previous?: Value };

/** A `Watch` whose events have the keys and the values of a collection. */
export interface CollectionWatch<Value>
  extends Omit<Watch, typeof Symbol.asyncIterator>,
    AsyncIterable<{ readonly revision: number; readonly events: readonly CollectionWatchEvent<Value>[] }> {}

/** Returns undefined for a value that is skipped. */
type EntryReader<Value> = (record: ScannedRecord) => CollectionEntry<Value> | undefined;

/** Checks the options, and splits `onInvalid` from those of the client's own call. */
export function entryReaderOf<Value, Input, Options extends InvalidValueOption>(
  codec: CollectionCodec<Value, Input>,
  action: string,
  options: Options,
  known: KnownOptions,
): [entryOf: EntryReader<Value>, others: Options] {
  if (isRange(options)) checkOptions(action, options, known);
  const onInvalid = isRange(options) ? options.onInvalid : undefined;
  if (onInvalid === undefined) return [(record) => codec.entry(action, record), options];
  checkListener("onInvalid", onInvalid);
  const entryOf: EntryReader<Value> = (record) => {
    try {
      return codec.entry(action, record);
    } catch (error) {
      if (!(error instanceof KVError)) throw error;
      onInvalid(error);
      return undefined;
    }
  };
  return [entryOf, { ...options, onInvalid: undefined }];
}

export function decodeEvents<Value>(
  events: readonly WatchEvent[],
  entryOf: EntryReader<Value>,
): CollectionWatchEvent<Value>[] {
  return events.flatMap(({ type, keyText: key, record, previous, timeMs, user }) => {
    const entry = record && entryOf(record);
    if (type === "put" && entry === undefined) return [];
    const before = previous && entryOf(previous);
    return {
      ...(type === "put" ? { type, key, value: entry!.value } : { type, key }),
      ...(before && { previous: before.value }),
      ...(timeMs !== undefined && { timeMs }),
      ...(user !== undefined && { user }),
    };
  });
}
