import { history, historyKeymap, standardKeymap } from "@codemirror/commands";
import { json } from "@codemirror/lang-json";
import { yaml } from "@codemirror/lang-yaml";
import { bracketMatching, HighlightStyle, syntaxHighlighting } from "@codemirror/language";
import { Compartment } from "@codemirror/state";
import { EditorView, highlightSpecialChars, keymap, lineNumbers } from "@codemirror/view";
import { tags } from "@lezer/highlight";
import { byteOrderMark } from "../byte-text.ts";
import { exactFiles, exactText } from "./exact-text.ts";
import type { Format } from "./formats.ts";
import { mixedLineEnds } from "./mixed-line-ends.ts";

const languages = { JSON: json(), YAML: yaml() };

/** The variables are those of style.css. They follow the light and the dark theme. */
const colours = HighlightStyle.define([
  { tag: tags.propertyName, color: "var(--accent)" },
  { tag: tags.string, color: "var(--good)" },
  { tag: [tags.number, tags.bool, tags.null, tags.labelName, tags.typeName], color: "var(--second)" },
  { tag: tags.comment, color: "var(--muted)" },
]);

const theme = EditorView.theme({
  "&.cm-focused": { outline: "none" },
  ".cm-scroller": { maxHeight: "45vh", fontFamily: "var(--mono)", lineHeight: "1.5" },
  ".cm-content, .cm-gutter": { minHeight: "11rem" },
  ".cm-content": { caretColor: "var(--text)" },
  ".cm-gutters": { background: "var(--inset)", color: "var(--muted)", borderColor: "var(--rule)" },
  ".cm-specialChar": { color: "var(--bad)" },
  ".cm-carriageReturn": { color: "var(--muted)", fontSize: "0.7em", marginLeft: "0.3em" },
});

/** A carriage return is no fault, and many fonts lack its symbol. */
function markOf(code: number, description: string | null, symbol: string): HTMLElement {
  const [className, textContent] = code === 0x0d ? ["cm-carriageReturn", "CR"] : ["cm-specialChar", symbol];
  return Object.assign(document.createElement("span"), { className, textContent, title: description ?? "" });
}

/** Ctrl+Enter and Tab are not bound, so that they save the form and move the focus. */
const keys = [...standardKeymap, ...historyKeymap];

interface Listener {
  changed(text: string): void;
  refused(error: Error): void;
}

/** CodeMirror for one value. A byte order mark stays out of the document, where gestures would move or delete it. */
export class CodeEditor {
  readonly #view: EditorView;
  readonly #language = new Compartment();
  readonly #mark: string;

  constructor(host: HTMLElement, text: string, { changed, refused }: Listener) {
    this.#mark = text[0] === byteOrderMark && text[1] !== byteOrderMark ? byteOrderMark : "";
    // CodeMirror's own line breaks then stand for CRLF. Any other text may get both kinds, from the clipboard or a file.
    const isCrlf = text.includes("\r\n") && !/(?<!\r)\n/.test(text);
    // In a shadow root, CodeMirror builds its style sheet by script. The Content-Security-Policy refuses a style element.
    const root = host.attachShadow({ mode: "open" });
    this.#view = new EditorView({
      root,
      parent: root,
      doc: text.slice(this.#mark.length),
      extensions: [
        this.#language.of([]),
        theme,
        syntaxHighlighting(colours),
        lineNumbers(),
        highlightSpecialChars({ render: markOf }),
        history(),
        bracketMatching(),
        isCrlf ? [] : mixedLineEnds,
        exactText,
        exactFiles(refused),
        keymap.of(keys),
        EditorView.lineWrapping,
        EditorView.contentAttributes.of({ "aria-label": "Value", tabindex: "0" }),
        EditorView.updateListener.of(
          ({ docChanged, state }) =>
            docChanged &&
            changed(this.#withMark(state.doc.sliceString(0, undefined, isCrlf ? "\r\n" : "\n"))),
        ),
      ],
    });
  }

  /** An emptied value has no mark, and a pasted text that brings its own gets no second one. */
  #withMark(text: string): string {
    return text === "" || text.startsWith(byteOrderMark) ? text : this.#mark + text;
  }

  /** Replaces the text in a step that the user can undo. */
  replace(text: string): void {
    this.#view.dispatch({
      changes: { from: 0, to: this.#view.state.doc.length, insert: text.slice(this.#mark.length) },
    });
  }

  highlight(format: Format | undefined): void {
    this.#view.dispatch({ effects: this.#language.reconfigure(format ? languages[format] : []) });
  }

  focus(): void {
    this.#view.focus();
  }

  close(): void {
    this.#view.destroy();
  }
}
