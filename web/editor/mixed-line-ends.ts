/** Lets a text have both kinds of line ends: a carriage return is a character of its line, and stays with its line feed. */
import { type ChangeSpec, EditorSelection, EditorState, type Extension, type Text } from "@codemirror/state";
import { type Command, Decoration, EditorView, keymap } from "@codemirror/view";
import { typeText } from "./exact-text.ts";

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

const breakCrlfLine: Command = (view) => hasCrlf(view.state) && typeText(view, "\r\n", "input");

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

let lastInput = "keydown";
const noteInput = ({ type }: Event): void => {
  lastInput = type;
};

/** A key passes CRLF in one step. The pointer must not, or a click behind a line would land on the next one. */
const crlfSteps = [
  EditorView.domEventObservers({ keydown: noteInput, pointerdown: noteInput }),
  EditorView.atomicRanges.of(({ state }) => {
    const crlfs = lastInput === "keydown" ? crlfsAround(state) : [];
    return Decoration.set(crlfs.map((at) => Decoration.mark({}).range(at, at + 2)));
  }),
];

export const mixedLineEnds: Extension = [
  EditorState.lineSeparator.of("\n"),
  crlfSteps,
  wholeLineCopies,
  // The last filter runs first.
  cursorFilter,
  lineEndFilter,
  keymap.of([{ key: "Enter", run: breakCrlfLine, shift: breakCrlfLine }]),
];
