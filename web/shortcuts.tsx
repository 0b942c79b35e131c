import { useState } from "preact/hooks";
import { Button, Dialog } from "./parts/controls.tsx";
import { browserItems } from "./parts/storage.ts";

const offItem = "kvraft-shortcuts-off";

/** Activates the control whose `aria-keyshortcuts` names the pressed key. */
export function runShortcut(event: KeyboardEvent): void {
  if (
    event.ctrlKey ||
    event.metaKey ||
    event.altKey ||
    event.repeat ||
    document.querySelector("dialog[open], [data-suspends-shortcuts]")
  )
    return;
  if (event.target instanceof HTMLInputElement && event.target.type !== "checkbox") {
    if (event.key === "Escape") event.target.blur();
    return;
  }
  const control = document.querySelector<HTMLElement>(`[aria-keyshortcuts="${CSS.escape(event.key)}"]`);
  if (control === null || browserItems.getItem(offItem)) return;
  event.preventDefault();
  control.focus();
  control.click();
}

const meanings = [
  ["1 … 6", "Go to a page"],
  ["/", "Search for keys"],
  ["↑ ↓ ← →", "Move in the tree of keys"],
  ["n", "New key or user"],
  ["e", "Edit the key"],
  ["Ctrl Enter", "Save"],
  ["Delete", "Delete the key"],
  ["u", "Undo the deletion"],
  ["r", "Reload the keys"],
  ["p", "Pause the watch"],
  ["t", "Light or dark"],
  ["Esc", "Leave a dialog or a field"],
];

export function ShortcutHelp() {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <Button
        class="icon"
        shortcut="?"
        aria-label="Shortcuts"
        title="Shortcuts"
        onClick={() => setOpen(true)}
      >
        ?
      </Button>
      {isOpen && (
        <Dialog title="Shortcuts" close={() => setOpen(false)}>
          <dl class="shortcuts">
            {meanings.map(([keys, meaning]) => (
              <div key={keys}>
                <dt>{meaning}</dt>
                <dd>
                  <kbd>{keys}</kbd>
                </dd>
              </div>
            ))}
          </dl>
          <div class="buttons">
            <label class="check">
              <input
                type="checkbox"
                defaultChecked={!browserItems.getItem(offItem)}
                onChange={(event) => browserItems.setItem(offItem, event.currentTarget.checked ? "" : "1")}
              />
              Use shortcuts
            </label>
            <Button onClick={() => setOpen(false)}>Close</Button>
          </div>
        </Dialog>
      )}
    </>
  );
}
