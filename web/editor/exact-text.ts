/** Makes CodeMirror change only what the user types. By default it indents, and converts all line ends to line feeds. */
import { deleteCharBackwardStrict } from "@codemirror/commands";
import { EditorSelection, EditorState, type Extension, type Text } from "@codemirror/state";
import { type Command, Decoration, EditorView, keymap } from "@codemirror/view";
import { byteOrderMark } from "../byte-text.ts";

const isCrlfAt = (doc: Text, at: number): boolean => at >= 0 && doc.sliceString(at, at + 2) === "\r\n";

/** Returns where CRLF begins at the end of the cursor's line and of the line before it. */
function crlfsAround({ doc, selection }: EditorState): number[] {
  const { from, to } = doc.lineAt(selection.main.head);
  return [from - 2, to - 1].filter((at) => isCrlfAt(doc, at));
}

/** The new line end is that of the cursor's line. The last line has none, and takes that of the line before it. */
const breakLine: Command = (view) => {
  const { state } = view;
  const { to } = state.doc.lineAt(state.selection.main.from);
  const end = to < state.doc.length ? to : state.doc.lineAt(to).from - 1;
  const lineEnd = isCrlfAt(state.doc, end - 1) ? "\r\n" : "\n";
  view.dispatch(state.replaceSelection(lineEnd), { scrollIntoView: true, userEvent: "input" });
  return true;
};

/** The first position at which the user types. A byte order mark must stay at the start. */
export const startOf = (text: string): number => (text.startsWith(byteOrderMark) ? 1 : 0);

/** Keeps the selection out of the middle of CRLF, and behind a byte order mark unless it is the whole text. */
const cursorFilter = EditorState.transactionFilter.of((transaction) => {
  const { newDoc: doc, newSelection } = transaction;
  const { anchor, head, from, to } = newSelection.main;
  const isAll = from === 0 && to === doc.length;
  const start = isAll ? 0 : startOf(doc.sliceString(0, 1));
  const moved = (at: number): number => Math.max(start, isCrlfAt(doc, at - 1) ? at - 1 : at);
  if (moved(anchor) === anchor && moved(head) === head) return transaction;
  return [transaction, { selection: EditorSelection.single(moved(anchor), moved(head)), sequential: true }];
});

export const exactText: Extension = [
  // A carriage return is then a character of its line, so a text can have both kinds of line ends.
  EditorState.lineSeparator.of("\n"),
  EditorView.atomicRanges.of(({ state }) =>
    Decoration.set(crlfsAround(state).map((at) => Decoration.mark({}).range(at, at + 2))),
  ),
  cursorFilter,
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
