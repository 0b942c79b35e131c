/** Registered, so that several copies of the library in one process share one listener. */
const mark = Symbol.for("kvraft.reportedError");
const event = "unhandledRejection";

/**
 * Returns the error, which then does not end the process as an unhandled rejection. Use this only for a failure that the
 * application learns in another way. A `catch` cannot do it, because the error also rejects the application's own promises.
 */
export function asReported<Failure extends Error>(error: Failure): Failure {
  if (!process.listeners(event).some(isMarked)) process.on(event, marked(onUnhandled));
  return marked(error);
}

function onUnhandled(reason: unknown): void {
  if (isMarked(reason) || process.listenerCount(event) > 1) return;
  // Any listener disables the runtime's own reaction, so the runtime gets the rejection again without this one.
  process.off(event, onUnhandled);
  void Promise.reject(reason);
}

function marked<Thing extends object>(thing: Thing): Thing {
  return Object.defineProperty(thing, mark, { value: true });
}

function isMarked(thing: unknown): boolean {
  return Object.hasOwn(Object(thing), mark);
}
