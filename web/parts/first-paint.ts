/**
 * The console appears when it has its first data. Otherwise the browser would lay out and paint an empty frame, and again
 * after each answer. That takes longer, and the content jumps.
 */
import { useLayoutEffect, useState } from "preact/hooks";

/** After this time the console appears with the data that it has, so that a silent server does not leave the page empty. */
const waitMsMax = 300;
/** The time that the browser gets for the first paint, before less urgent requests begin. */
const paintMs = 100;

const ready = Promise.withResolvers<void>();
let waitingParts = 0;

/** Empties `parent`, and adds `content` when no part of it waits for data any more, or when the user presses a key. */
export function showWhenReady(parent: Element, content: Element): void {
  parent.replaceChildren();
  setTimeout(ready.resolve, waitMsMax);
  // This listener runs first, so that a shortcut finds its control.
  addEventListener("keydown", () => ready.resolve(), { capture: true, once: true });
  void ready.promise.then(() => parent.append(content));
}

/** Delays the first paint while `isWaiting` is true. Has no effect after the first paint. */
export function useWaitingForData(isWaiting: boolean): void {
  useLayoutEffect(() => {
    if (!isWaiting) return undefined;
    waitingParts++;
    // Count down after the whole render: an answer can add parts that wait for their own data.
    return () => queueMicrotask(() => --waitingParts === 0 && ready.resolve());
  }, [isWaiting]);
}

/** Returns true once the console has appeared and the browser has had time to paint it. */
export function useHasAppeared(): boolean {
  const [hasAppeared, setAppeared] = useState(false);
  useLayoutEffect(() => void ready.promise.then(() => setTimeout(setAppeared, paintMs, true)), []);
  return hasAppeared;
}
