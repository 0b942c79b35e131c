/** Makes CodeMirror change only what the user types. By default it indents. */
import { deleteCharBackwardStrict } from "@codemirror/commands";
import type { Extension } from "@codemirror/state";
import { type Command, EditorView, keymap } from "@codemirror/view";
import { plainTextOf } from "../byte-text.ts";

export function typeText(view: EditorView, text: string, userEvent = "input.type"): true {
  view.dispatch(view.state.replaceSelection(text), { scrollIntoView: true, userEvent });
  return true;
}

/**
 * Replaces a selection without the browser. The browser joins the lines by copying the rest of the last one, with marks such
 * as CR, and CodeMirror would read those back as text.
 */
const typingOverSelection = EditorView.domEventHandlers({
  beforeinput: ({ inputType, data, cancelable }, view) =>
    inputType === "insertText" &&
    cancelable &&
    !view.composing &&
    !view.state.selection.main.empty &&
    typeText(view, data ?? ""),
});

/** Inserts dropped files as they are. CodeMirror would remove a byte order mark, and replace all bytes that are not UTF-8. */
export function exactFiles(refuse: (error: Error) => void): Extension {
  const read = async (file: File): Promise<string> => {
    const text = plainTextOf(new Uint8Array(await file.arrayBuffer()));
    if (text === undefined)
      throw new Error(`The file ${file.name} is not plain text in UTF-8. Store it with kvraft put.`);
    return text;
  };
  return EditorView.domEventHandlers({
    drop({ dataTransfer, x, y }, view) {
      if (!dataTransfer?.files.length) return false;
      const insert = (texts: string[]): void => {
        view.focus();
        view.dispatch({
          changes: { from: view.posAtCoords({ x, y }, false), insert: texts.join("") },
          userEvent: "input.drop",
        });
      };
      Promise.all(Array.from(dataTransfer.files, read)).then(insert, refuse);
      return true;
    },
  });
}

const breakLine: Command = (view) => typeText(view, "\n", "input");

export const exactText: Extension = [
  typingOverSelection,
  keymap.of([
    { key: "Enter", run: breakLine, shift: breakLine },
    {
      key: "Backspace",
      run: deleteCharBackwardStrict,
      shift: deleteCharBackwardStrict,
      preventDefault: true,
    },
  ]),
];
