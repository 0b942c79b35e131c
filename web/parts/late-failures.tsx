import { useState } from "preact/hooks";
import { Button } from "./controls.tsx";
import { Answer } from "./layout.tsx";
import { useWindowEvent } from "./route.ts";

/** Shows the errors and unwanted outcomes of actions whose page or dialog the user has left. See `useAction`. */
export function LateFailures() {
  const [texts, setTexts] = useState<readonly string[]>([]);
  useWindowEvent("late-failure", (event) => {
    const text = (event as CustomEvent<string>).detail;
    setTexts((earlier) => [...new Set([...earlier, text])]);
  });
  return texts.map((text) => (
    <div key={text} class="dismissible">
      <Answer text={text} />
      <Button onClick={() => setTexts(texts.filter((each) => each !== text))}>Dismiss</Button>
    </div>
  ));
}
