/** Views of watches and other endless loops, for namespaces and collections. */
import type { Watch } from "./open-watch.ts";
import type { WatchUpdate } from "./watch-event.ts";

/** Unlike a generator, this passes `return` on at once, also while `next` waits. If `change` throws, the source ends. */
export function mapped<From, To>(source: AsyncIterable<From>, change: (item: From) => To): AsyncIterable<To> {
  return {
    [Symbol.asyncIterator]: () => {
      const items = source[Symbol.asyncIterator]();
      return {
        next: async () => {
          const next = await items.next();
          try {
            return next.done ? next : { done: false, value: change(next.value) };
          } catch (error) {
            await items.return?.();
            throw error;
          }
        },
        return: async () => (await items.return?.()) ?? { done: true, value: undefined },
      } as AsyncIterator<To>;
    },
  };
}

export function mappedWatch<To>(
  watch: Watch,
  change: (update: WatchUpdate) => To,
): Omit<Watch, typeof Symbol.asyncIterator> & AsyncIterable<To> {
  return {
    ...mapped(watch, change),
    started: watch.started,
    requestProgress: () => watch.requestProgress(),
    close: () => watch.close(),
    [Symbol.dispose]: () => watch.close(),
  };
}
