import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { type Caller, UnknownOutcome } from "../write.ts";
import type { Tone } from "./layout.tsx";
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

export interface LateOutcome {
  readonly text: string;
  readonly tone: Tone;
}

/** A change that may have been saved must not look like one that has failed. */
export const toneOf = (error: Error): Tone => (error instanceof UnknownOutcome ? "warn" : "bad");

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
 * meanwhile, the action sends no more writes, and `LateOutcomes` shows its outcome with its `name`.
 */
export function useAction(): Action {
  const [state, setState] = useState<ActionState>({});
  const isMounted = useIsMounted();
  const running = useRef<AbortController>(undefined);
  const stop = (): void => running.current?.abort();
  useLayoutEffect(() => stop, []);
  const run: Action["run"] = (name, action) => {
    if (state.isBusy) return;
    setState({ isBusy: true });
    running.current = new AbortController();
    const sayLate = (text: string, tone: Tone): void =>
      void dispatchEvent(
        new CustomEvent<LateOutcome>("late-outcome", { detail: { text: `${name}: ${text}`, tone } }),
      );
    void action({
      signal: running.current.signal,
      repeating: (delay) => setState({ isBusy: true, delay }),
      savedLate: () => sayLate("The change had already been sent, and has been saved.", "warn"),
    })
      .then(
        () => setState({}),
        (error: Error) => (isMounted() ? setState({ error }) : sayLate(error.message, toneOf(error))),
      )
      .then(reloadAll);
  };
  return { ...state, run, stop };
}
