import { type EventKind, eventKinds } from "../../kv/history/event-row.ts";
import type { Selection } from "../../kv/history/watch-messages.ts";
import type { KeyRange } from "../../kv/key-range.ts";
import { compareBytes, concatBytes } from "../../lib/bytes.ts";
import type { GivenBytes } from "../given-bytes.ts";
import { shown } from "../given-options.ts";
import { type GivenRange, keyOf, rangeOf } from "../given-range.ts";

/** Without `key`, `prefix`, `start` and `end`, all keys are watched. */
export interface FollowOptions extends GivenRange {
  /** Only this key. It cannot be combined with `prefix`, `start` and `end`. */
  readonly key?: GivenBytes;
  /** Each event also has the record that its key had before. */
  readonly previous?: boolean;
  /**
   * After changes of other keys, an update without events tells the revision within about 5 seconds. A program that
   * stores its position needs this, because the servers keep old revisions only for some time.
   */
  readonly progress?: boolean;
  /** The time limit for the start, in ms. A watch that has started has no limit. Default: the `timeoutMs` of the client. */
  readonly timeoutMs?: number;
  /** Ends the watch. Its loop then throws a KVError with the code `Aborted`. */
  readonly signal?: AbortSignal;
  /**
   * Called with the reason when a watch that has started has lost its server, and with undefined when the watch has a server
   * in contact with the leader again. In between, events are delayed, and none is lost.
   */
  readonly onDelay?: (reason: string | undefined) => void;
}

export interface WatchOptions extends FollowOptions {
  /**
   * The first revision whose events are wanted. If it does not exist yet, the watch waits for it. Default: the revision
   * after the one that the database has when the watch starts.
   */
  readonly from?: number;
  /** Only events of these types. Default: all three. */
  readonly types?: readonly EventKind[];
}

/** No server allows a key with this many bytes. The limit keeps a request below the size of a frame. */
const boundBytesMax = 2 * 1024 * 1024;

/** Returns the events that the options ask for. Throws TypeError when the options are not valid, or allow no event. */
export function selectionOf(options: WatchOptions): Selection {
  const range = watchedRange(options);
  if (Math.max(range.start.length, range.end?.length ?? 0) > boundBytesMax)
    throw new TypeError(`Cannot watch a key of more than ${boundBytesMax} bytes`);
  const { types = eventKinds } = options;
  if (!Array.isArray(types) || types.length === 0 || !types.every((type) => eventKinds.includes(type)))
    throw new TypeError(
      `Cannot use ${shown(types)} as types: wanted a list with some of ${eventKinds.join(", ")}`,
    );
  return { range, kinds: [...types], withPrevious: options.previous === true };
}

function watchedRange(options: FollowOptions): KeyRange {
  const range = rangeOf(options);
  // `{key: undefined}` is a mistake in the program. It must not watch all keys.
  const isRange = (options.prefix ?? options.start ?? options.end) !== undefined;
  if (isRange && options.key !== undefined)
    throw new TypeError("Cannot watch a key and a range at once: give key, or prefix, start and end");
  if (!isRange && "key" in options) {
    const key = keyOf(options.key!);
    return { start: key, end: concatBytes([key, Uint8Array.of(0)]) };
  }
  if (range.end === undefined || compareBytes(range.start, range.end) < 0) return range;
  throw new TypeError(
    "Cannot watch an empty range: wanted a start before the end, and both within the prefix",
  );
}
