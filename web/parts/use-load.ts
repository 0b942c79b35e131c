import { useLayoutEffect, useState } from "preact/hooks";
import { useWaitingForData } from "./first-paint.ts";

export interface Loaded<Data> {
  /** The last answer. It stays while a new one is loading, and after an error. */
  readonly data?: Data | undefined;
  readonly error?: Error | undefined;
}

/** Makes each part of the page load its data again. */
export const reloadAll = () => void dispatchEvent(new Event("reload"));

/**
 * Loads data at once, when `inputs` change, after `reloadAll`, and `everyMs` after each answer. A hidden tab does not
 * repeat. A late answer never replaces a newer one.
 */
export function useLoad<Data>(
  load: () => Promise<Data>,
  inputs: readonly unknown[],
  everyMs?: number,
): Loaded<Data> {
  const [loaded, setLoaded] = useState<Loaded<Data>>();
  useWaitingForData(loaded === undefined);
  useLayoutEffect(() => {
    let newest = 0;
    let timer: number | undefined;
    const repeat = () => {
      if (everyMs !== undefined) timer = setTimeout(() => (document.hidden ? repeat() : run()), everyMs);
    };
    const run = (): void => {
      clearTimeout(timer);
      const own = ++newest;
      const show = (result: Loaded<Data>) => {
        if (own !== newest) return;
        setLoaded((earlier) => ({ data: earlier?.data, ...result }));
        repeat();
      };
      load().then(
        (data) => show({ data }),
        (error) => show({ error }),
      );
    };
    run();
    addEventListener("reload", run);
    return () => {
      newest++;
      clearTimeout(timer);
      removeEventListener("reload", run);
    };
  }, inputs);
  return loaded ?? {};
}
