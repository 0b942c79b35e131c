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
/** The maximum number of bytes of recent events in memory, for all watchers together. Older events are in the store. */
export const recentBytesMax = 16 * 1024 * 1024;
/** About how many bytes of memory an event or a record takes besides its key or value. */
export const objectBytes = 128;
/**
 * Lagging watchers load events from the store in batches of this size, rounded up to a whole revision. That is about 2000
 * events with short keys.
 */
export const stretchBytes = 256 * 1024;
/** The time budget, in ms, for caching the values that watchers may still need before a compaction discards them. */
export const preserveMs = 10;
/** The interval of the cleanup in `Watches.sweep`, in ms. It drops cached events after one to two intervals. */
export const sweepEveryMs = 1_000;
/**
 * Idle watchers get a progress report with the current revision on every fifth `Watches.sweep`. Without it, a client that
 * reconnects might resume from a revision that is already compacted.
 */
export const sweepsPerProgress = 5;
/**
 * In a bucket with at least `crowdMin` watchers, a watcher that has got all events rests for up to `restMs` milliseconds.
 * Without rests, each put would make a page for each watcher, until the processor is full.
 */
export const crowdMin = 32;
export const restMs = 10;
/** The pages that watchers share are dropped when they take this many bytes. Their encoded forms take as much again. */
export const sharedBytesMax = 4 * 1024 * 1024;
/** A page that ends with the newest event is shared for this many milliseconds: the time in which a crowd is served. */
export const sharedMs = 5;
