/** Limits of watches. They cannot be configured. */

/** The maximum number of watches on one node. With this many, the periodic `Watches.tick` takes a few milliseconds. */
export const watchesMax = 100_000;
/** While a node is near that limit, it logs a warning once in this many ms. */
export const warnEveryMs = 300_000;
/** About how many bytes of memory a watch takes besides its keys. */
export const watcherBytes = 800;
/** The usual size of one page of events. */
export const eventPageBytes = 64 * 1024;
/**
 * A lagging watcher's pages grow up to `scaleMax` times the usual size. All such watchers together share `totalScaleMax`.
 */
export const scaleMax = 128;
export const totalScaleMax = 256;
/** For a lagging watcher, the time budget of a page and the amount of history loaded at once grow only up to this factor. */
export const timeScaleMax = 16;
/** About how many bytes an event takes in a page besides its key and its values. */
export const pageEventBytes = 24;
/** The memory limit, in bytes, for the event cache that all watchers share. Evicted events are read from the store. */
export const recentBytesMax = 16 * 1024 * 1024;
/** About how many bytes of memory an event or a record takes besides its key or value. */
export const objectBytes = 128;
/**
 * When a watcher needs events that are not in memory, the server loads about this many bytes of them from the store. That is
 * about 2000 events with short keys.
 */
export const windowBytes = 256 * 1024;
/**
 * Watches that begin more than `nearRevisionsMax` revisions back start in groups, `gatherMs` apart. A client may open each
 * watch only when the last one is confirmed, and each would then read the history alone.
 */
export const nearRevisionsMax = 256;
export const gatherMs = 100;
/** `gatherMs` doubles, up to this limit, while one pass over the history takes longer than it. */
export const gatherMsMax = 400;
/**
 * The interval between cleanups (`Watches.tick`), in ms. A cleanup drops the events that were cached before the previous
 * cleanup. So an event stays cached for one to two intervals.
 */
export const watchSweepEveryMs = 1_000;
/**
 * The server sends the current revision to idle watches every `sweepsPerProgress` × `watchSweepEveryMs` ms. After a
 * reconnect, a client resumes its watch from the last revision that it received. Without these updates, that revision could
 * be so old that compaction has discarded it.
 */
export const sweepsPerProgress = 5;
/**
 * If at least `crowdMin` watchers watch the same key prefix, their events are batched: each up-to-date watcher waits up to
 * `restMs` ms between two pages of events. Otherwise every put would send a page to every watcher, and saturate the CPU.
 */
export const crowdMin = 32;
export const restMs = 10;
/**
 * The cache of event pages (`SharedPages`) is cleared when it reaches this many bytes. It uses about twice as much memory,
 * because it also holds encoded copies of the pages.
 */
export const sharedPageBytesMax = 4 * 1024 * 1024;
/**
 * How long, in ms, a cached page (batch of events) may be reused for other watchers, if the page ends with the newest event.
 * This is about enough time to send the page to many watchers.
 *
 * The time is short because such a page usually has few events. A watcher that needs these events later has fallen behind,
 * and catches up faster with a new, larger page.
 */
export const sharedMs = 5;
