/** Makes CodeMirror change only what the user types. By default it indents, and converts all line ends to line feeds. */
import { deleteCharBackwardStrict } from "@codemirror/commands";
import { type ChangeSpec, EditorSelection, EditorState, type Extension, type Text } from "@codemirror/state";
import { type Command, Decoration, EditorView, keymap } from "@codemirror/view";
import { plainTextOf } from "../byte-text.ts";

const isCrlfAt = (doc: Text, at: number): boolean => at >= 0 && doc.sliceString(at, at + 2) === "\r\n";

/** Moves a position in the middle of CRLF to its start. */
const outsideCrlf = (doc: Text, at: number): number => (isCrlfAt(doc, at - 1) ? at - 1 : at);

/** Returns where CRLF begins at the end of the cursor's line and of the line before it. */
function crlfsAround({ doc, selection }: EditorState): number[] {
  const { from, to } = doc.lineAt(selection.main.head);
  return [from - 2, to - 1].filter((at) => isCrlfAt(doc, at));
}

/** Whether the cursor's line ends with CRLF. The last line has no line end, and takes that of the line before it. */
function hasCrlf({ doc, selection }: EditorState): boolean {
  const { from, to } = doc.lineAt(selection.main.from);
  return isCrlfAt(doc, (to < doc.length ? to : from - 1) - 1);
}

function type(view: EditorView, text: string, userEvent = "input.type"): true {
  view.dispatch(view.state.replaceSelection(text), { scrollIntoView: true, userEvent });
  return true;
}

const breakLine: Command = (view) => type(view, hasCrlf(view.state) ? "\r\n" : "\n", "input");

const cursorFilter = EditorState.transactionFilter.of((transaction) => {
  const { anchor, head } = transaction.newSelection.main;
  const selection = EditorSelection.single(
    outsideCrlf(transaction.newDoc, anchor),
    outsideCrlf(transaction.newDoc, head),
  );
  if (selection.main.anchor === anchor && selection.main.head === head) return transaction;
  return [transaction, { selection, sequential: true }];
});

/** For CodeMirror, a line ends behind its carriage return. So it would delete that with the last word, and drop text behind it. */
const lineEndFilter = EditorState.transactionFilter.of((transaction) => {
  const userEvent = ["delete.forward", "input.drop", "move.drop"].find((each) =>
    transaction.isUserEvent(each),
  );
  if (userEvent === undefined) return transaction;
  const { doc } = transaction.startState;
  const changes: ChangeSpec[] = [];
  transaction.changes.iterChanges((from, to, _from, _to, insert) => {
    const lineEnd = outsideCrlf(doc, doc.lineAt(from).to);
    const end = userEvent === "delete.forward" && from < lineEnd ? Math.min(to, lineEnd) : to;
    changes.push({ from: outsideCrlf(doc, from), to: outsideCrlf(doc, end), insert });
  }, true);
  const corrected = transaction.startState.changes(changes);
  return corrected.apply(doc).eq(transaction.newDoc) ? transaction : { changes: corrected, userEvent };
});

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
    type(view, data ?? ""),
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

let copiedLine: string | undefined;

/**
 * Without a selection, CodeMirror copies the cursor's line, and pastes it with a line feed, so the copy needs its carriage
 * return. Over a selection, it pastes no line feed.
 */
const wholeLineCopies = [
  EditorView.clipboardOutputFilter.of((text, state) => {
    const isCrlfLine = state.selection.main.empty && hasCrlf(state);
    copiedLine = isCrlfLine ? text.replace(/\r?$/, "\r") : undefined;
    return copiedLine ?? text;
  }),
  EditorView.clipboardInputFilter.of((text, state) =>
    text === copiedLine && !state.selection.main.empty ? text.slice(0, -1) : text,
  ),
];

export const exactText: Extension = [
  // A carriage return is then a character of its line, so a text can have both kinds of line ends.
  EditorState.lineSeparator.of("\n"),
  EditorView.atomicRanges.of(({ state }) =>
    Decoration.set(crlfsAround(state).map((at) => Decoration.mark({}).range(at, at + 2))),
  ),
  wholeLineCopies,
  // The last filter runs first.
  cursorFilter,
  lineEndFilter,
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
