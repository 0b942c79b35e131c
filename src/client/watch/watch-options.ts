import { compareBytes, concatBytes } from "../../lib/bytes.ts";
import { type EventKind, eventKinds } from "../../wire/history/event.ts";
import type { Selection } from "../../wire/history/watch-messages.ts";
import type { KeyRange } from "../../wire/key-range.ts";
import type { GivenBytes } from "../arguments/given-bytes.ts";
import { shown } from "../arguments/given-options.ts";
import { type GivenRange, keyOf, rangeOf } from "../arguments/given-range.ts";

/** The options that `follow` and `watch` share. If no key or range is given, all keys are watched. */
export interface FollowOptions extends GivenRange {
  /** Watches only this key. This option cannot be combined with `prefix`, `start` or `end`. */
  readonly key?: GivenBytes;
  /** If true, each event includes the key's record from before the change, as `event.previous`. */
  readonly previous?: boolean;
  /**
   * If true, the watch reports progress even when only unwatched keys change: within about 5 seconds, it yields an empty
   * update with the new revision. Use this if you save the last revision in order to resume the watch later. The saved
   * revision must stay recent, because the servers discard old revisions.
   */
  readonly progress?: boolean;
  /**
   * How long to wait for a server to accept the watch, in ms. No timeout applies after that. Default: the `timeoutMs` of
   * the client.
   */
  readonly timeoutMs?: number;
  /**
   * Aborting this signal ends the watch: a `for await` loop over it throws a KVError with the code `Aborted`. To limit only
   * the start, use `timeoutMs`.
   */
  readonly signal?: AbortSignal;
  /**
   * Reports interruptions. Called with a reason when a running watch loses its server, and with undefined once it has a
   * healthy server again. In between, events are delayed but not lost.
   */
  readonly onDelay?: (reason: string | undefined) => void;
}

export interface WatchOptions extends FollowOptions {
  /**
   * The first revision whose events are wanted. If it does not exist yet, the watch waits for it. Default: the current
   * revision plus 1, so that only new changes are delivered.
   */
  readonly from?: number;
  /** Only events of these types. Default: `put`, `delete` and `expired`. */
  readonly types?: readonly EventKind[];
  /** If true, each event has `timeMs` and `user`. */
  readonly authors?: boolean;
}

/** The maximum size of a watched key or range bound, so that the request fits into a frame. No stored key is this large. */
const boundBytesMax = 2 * 1024 * 1024;

/** Converts the options into the event filter for the server. Throws TypeError if they are invalid or can match nothing. */
export function selectionOf(options: WatchOptions): Selection {
  const range = watchedRange(options);
  if (Math.max(range.start.length, range.end?.length ?? 0) > boundBytesMax)
    throw new TypeError(`Cannot watch a key of more than ${boundBytesMax} bytes`);
  const { types = eventKinds } = options;
  if (!Array.isArray(types) || types.length === 0 || !types.every((type) => eventKinds.includes(type)))
    throw new TypeError(
      `Cannot use ${shown(types)} as types: wanted a list with some of ${eventKinds.join(", ")}`,
    );
  return {
    range,
    kinds: [...types],
    withPrevious: options.previous === true,
    ...(options.authors === true && { withOrigins: true }),
  };
}

function watchedRange(options: FollowOptions): KeyRange {
  const range = rangeOf(options);
  // The code below tests `"key" in options`, not `options.key !== undefined`. So an accidental `{key: undefined}` makes
  // `keyOf` throw, instead of watching all keys.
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
