import { useLayoutEffect, useState } from "preact/hooks";
import { isDenial, isOutage } from "../api.ts";
import { useWaitingForData } from "./first-paint.ts";

export interface Loaded<Data> {
  /** The last answer. It stays while a new one is loading, and after an error. */
  readonly data?: Data | undefined;
  readonly error?: Error | undefined;
}

/** Makes each part of the page load its data again. */
export const reloadAll = () => void dispatchEvent(new Event("reload"));

const followEveryMs = 1_000;
/** A part that follows changes pauses this many times as long as its load took, so that a large range costs little. */
const pausePerLoad = 5;
const pauseMsMax = 10_000;
let clusterState = "";

/** Makes the parts that follow changes load again, if `state` differs from that at their last load. */
export function noteClusterState(state: string): void {
  clusterState = state;
}

/**
 * Loads data at once, when `inputs` change, after `reloadAll`, and then `every` so many ms or after every change in the
 * cluster, until an answer `isFinal`. A hidden tab does not repeat. A late answer never replaces a newer one.
 * A load that has failed in an outage also runs again when the cluster recovers.
 */
export function useLoad<Data>(
  load: () => Promise<Data>,
  inputs: readonly unknown[],
  every?: number | "change",
  isFinal?: (data: Data) => boolean,
): Loaded<Data> {
  const [loaded, setLoaded] = useState<Loaded<Data>>();
  useWaitingForData(loaded === undefined);
  useLayoutEffect(() => {
    let newest = 0;
    let timer: number | undefined;
    let lastError: Error | undefined;
    const repeat = (pauseMs: number, isDue = () => true) => {
      timer = setTimeout(
        () => (!document.hidden && isDue() ? run() : repeat(Math.min(pauseMs, followEveryMs), isDue)),
        pauseMs,
      );
    };
    const run = (): void => {
      clearTimeout(timer);
      const own = ++newest;
      const [startMs, state] = [performance.now(), clusterState];
      const show = (result: Loaded<Data>) => {
        if (own !== newest) return;
        lastError = result.error;
        setLoaded((earlier) => {
          const next = { data: earlier?.data, ...result };
          return earlier && earlier.data === next.data && earlier.error === next.error ? earlier : next;
        });
        // Each denied read would be a line in the audit log.
        if (every === undefined || isDenial(result.error)) return;
        if (result.data !== undefined && isFinal?.(result.data)) return;
        if (every !== "change") return repeat(every);
        const pauseMs = Math.min(pauseMsMax, followEveryMs + pausePerLoad * (performance.now() - startMs));
        repeat(pauseMs, () => result.error !== undefined || state !== clusterState);
      };
      load().then(
        (data) => show({ data }),
        (error) => show({ error }),
      );
    };
    const recover = (): void => void (isOutage(lastError) && run());
    run();
    addEventListener("reload", run);
    addEventListener("recovery", recover);
    return () => {
      newest++;
      clearTimeout(timer);
      removeEventListener("reload", run);
      removeEventListener("recovery", recover);
    };
  }, inputs);
  return loaded ?? {};
}
