import { useState } from "preact/hooks";
import { Button } from "./controls.tsx";
import { Answer } from "./layout.tsx";
import { useWindowEvent } from "./route.ts";
import type { LateOutcome } from "./use-action.ts";

/** Shows the errors and unwanted outcomes of actions whose page or dialog the user has left. See `useAction`. */
export function LateOutcomes() {
  const [outcomes, setOutcomes] = useState<readonly LateOutcome[]>([]);
  const without = (text: string) => (all: readonly LateOutcome[]) => all.filter((each) => each.text !== text);
  useWindowEvent("late-outcome", (event) => {
    const outcome = (event as CustomEvent<LateOutcome>).detail;
    setOutcomes((earlier) => [...without(outcome.text)(earlier), outcome]);
  });
  return outcomes.map(({ text, tone }) => (
    <div key={text} class="dismissible">
      <Answer text={text} tone={tone} />
      <Button onClick={() => setOutcomes(without(text))}>Dismiss</Button>
    </div>
  ));
}
