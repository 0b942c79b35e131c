/** Limits of watches. They cannot be configured. */

/** The maximum number of watches on one node. With this many, the periodic `Watches.sweep` takes a few milliseconds. */
export const watchesMax = 100_000;
/** About how many bytes of memory a watch takes besides its keys. */
export const watcherBytes = 800;
/**
 * The time budget for sending watch events in one turn of the event loop, in ms. Up-to-date watchers and lagging watchers
 * each get one such budget. The rest of the turn is for heartbeats, reads and writes.
 */
export const watchTurnMs = 1;
/** The target size of one page of events sent to a watcher. Larger pages do not raise the throughput. */
export const eventPageBytes = 64 * 1024;
/** About how many bytes an event takes in a page besides its key and its values. */
export const pageEventBytes = 24;
/** The memory limit, in bytes, for the event cache that all watchers share. Evicted events are read from the store. */
export const recentBytesMax = 16 * 1024 * 1024;
/** About how many bytes of memory an event or a record takes besides its key or value. */
export const objectBytes = 128;
/**
 * Lagging watchers load events from the store in batches of this size, rounded up to a whole revision. That is about 2000
 * events with short keys.
 */
export const stretchBytes = 256 * 1024;
/** Before a compaction discards old values, the server caches them for watchers. It stops after about this many ms. */
export const preserveMs = 10;
/** `Watches.sweep` runs at this interval, in ms. It drops a cached event after one to two intervals. */
export const sweepEveryMs = 1_000;
/**
 * On every fifth `Watches.sweep`, the server sends the current revision to idle watchers. After a reconnect, a client
 * resumes from the last revision that it knows. Without these reports, that revision might already be compacted.
 */
export const sweepsPerProgress = 5;
/**
 * If at least `crowdMin` watchers share a key prefix, those that have caught up pause for up to `restMs` ms between pages
 * of events. Without this batching, every put would send a page to every watcher, and saturate the CPU.
 */
export const crowdMin = 32;
export const restMs = 10;
/**
 * The cache of event pages (`SharedPages`) is cleared when it reaches this many bytes. It uses about twice as much memory,
 * because it also holds encoded copies of the pages.
 */
export const sharedBytesMax = 4 * 1024 * 1024;
/**
 * For this many ms, a page with the newest events may be reused for other watchers. That is about the time needed to send
 * one page to many watchers.
 */
export const sharedMs = 5;
