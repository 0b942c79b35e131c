import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { isOutage } from "../api.ts";
import { useWindowEvent } from "./route.ts";
import { reloadAll } from "./use-load.ts";

/** Returns a function that says whether the component still exists. */
export function useIsMounted(): () => boolean {
  const isMounted = useRef(true);
  useLayoutEffect(
    () => () => {
      isMounted.current = false;
    },
    [],
  );
  return () => isMounted.current;
}

/**
 * Runs one action at a time, keeps its error, and then reloads the page's data. If the user has left the component
 * meanwhile, `LateFailures` shows the error with the action's `name`.
 */
export function useAction() {
  const [state, setState] = useState<{ isBusy?: true; error?: Error }>({});
  const isMounted = useIsMounted();
  useWindowEvent("recovery", () => isOutage(state.error) && setState({}));
  const run = (name: string, action: () => Promise<unknown>): void => {
    if (state.isBusy) return;
    setState({ isBusy: true });
    const fail = (error: Error): void => {
      if (isMounted()) setState({ error });
      else dispatchEvent(new CustomEvent("late-failure", { detail: `${name}: ${error.message}` }));
    };
    void action()
      .then(() => setState({}), fail)
      .then(reloadAll);
  };
  return { isBusy: state.isBusy, error: state.error, run };
}
