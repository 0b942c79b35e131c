/** The switch "Hide values". Each list shows its values through `ListedValue`. */
import { type ComponentChildren, createContext } from "preact";
import { useContext, useState } from "preact/hooks";
import type { Parent } from "./layout.tsx";
import { useWindowEvent } from "./route.ts";
import { browserItems } from "./storage.ts";

const choiceItem = "kvraft-hide-values";

const Hiding = createContext({ isOn: true, choose: (_isOn: boolean): void => {} });

export function ValueHiding({ isOnAtFirst, children }: Parent & { isOnAtFirst: boolean }) {
  const [choice, setChoice] = useState(browserItems.getItem(choiceItem));
  const readChoice = (): void => setChoice(browserItems.getItem(choiceItem));
  // The browser's other tabs follow at once.
  useWindowEvent("storage", readChoice);
  const choose = (isOn: boolean): void => {
    browserItems.setItem(choiceItem, `${isOn}`);
    readChoice();
  };
  const isOn = choice === null ? isOnAtFirst : choice === "true";
  return <Hiding.Provider value={{ isOn, choose }}>{children}</Hiding.Provider>;
}

export function HideValuesSwitch() {
  const { isOn, choose } = useContext(Hiding);
  return (
    <label class="check">
      <input type="checkbox" checked={isOn} onChange={(event) => choose(event.currentTarget.checked)} />
      Hide values
    </label>
  );
}

export const useHidesValues = (): boolean => useContext(Hiding).isOn;

export function ListedValue({ children }: Parent): ComponentChildren {
  return useHidesValues() ? <Mask /> : children;
}

/** The mask is the same for all values, so that it does not tell their lengths. */
export function Mask() {
  return (
    <span class="plain" role="img" aria-label="hidden value">
      ••••••
    </span>
  );
}
