import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { isOutage } from "../api.ts";
import type { Caller } from "../write.ts";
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

interface ActionState {
  readonly isBusy?: true;
  readonly error?: Error;
  /** Why the action's write is being repeated. */
  readonly delay?: Error;
}

export interface Action extends ActionState {
  run(name: string, action: (caller: Caller) => Promise<unknown>): void;
  /** Ends the repeats of the action's write. */
  stop(): void;
}

/**
 * Runs one action at a time, keeps its error, and then reloads the page's data. If the user leaves the component
 * meanwhile, the action sends no more writes, and `LateFailures` shows its outcome with its `name`.
 */
export function useAction(): Action {
  const [state, setState] = useState<ActionState>({});
  const isMounted = useIsMounted();
  const running = useRef<AbortController>(undefined);
  const stop = (): void => running.current?.abort();
  useLayoutEffect(() => stop, []);
  useWindowEvent("recovery", () => isOutage(state.error) && setState({}));
  const run: Action["run"] = (name, action) => {
    if (state.isBusy) return;
    setState({ isBusy: true });
    running.current = new AbortController();
    const sayLate = (text: string): void =>
      void dispatchEvent(new CustomEvent("late-failure", { detail: `${name}: ${text}` }));
    void action({
      signal: running.current.signal,
      repeating: (delay) => setState({ isBusy: true, delay }),
      savedLate: () => sayLate("The change had already been sent, and has been saved."),
    })
      .then(
        () => setState({}),
        (error: Error) => (isMounted() ? setState({ error }) : sayLate(error.message)),
      )
      .then(reloadAll);
  };
  return { ...state, run, stop };
}
