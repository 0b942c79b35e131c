/** Limits of watches. They cannot be configured. */

/** The maximum number of watches on one node. A look at all of them takes a few milliseconds. */
export const watchesMax = 100_000;
/** About how many bytes of memory a watch takes besides its keys. */
export const watcherBytes = 800;
/**
 * In one turn of the event loop, pages are begun for this many milliseconds for the watchers that keep up. The watchers that
 * are behind get the same time. The rest of the turn is for heartbeats, reads and writes.
 */
export const watchTurnMs = 1;
/** A page ends when its events have this many bytes. Larger pages are not faster. */
export const eventPageBytes = 64 * 1024;
/** About how many bytes an event takes in a page besides its key and its values. */
export const pageEventBytes = 24;
/** The maximum number of bytes of recent events in memory, for all watchers together. Older events are in the store. */
export const recentBytesMax = 16 * 1024 * 1024;
/** About how many bytes of memory an event or a record takes besides its key or value. */
export const objectBytes = 128;
/** One read of old events ends with the revision in which it has seen this many bytes: about 2000 events with short keys. */
export const stretchBytes = 256 * 1024;
/** Before a compaction, the values of recent events are read for at most this many milliseconds. */
export const preserveMs = 10;
/** Milliseconds between two looks at all watchers. An event stays in memory until the second look after it. */
export const sweepEveryMs = 1_000;
/**
 * At every fifth look, idle watchers learn the present revision. So they can resume on another node: the servers keep the
 * history for at least a minute.
 */
export const sweepsPerProgress = 5;
