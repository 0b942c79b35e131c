import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { type Bytes, byteOrderMark, hexOf, indentedJson, parseHex, plainTextOf, utf8 } from "../byte-text.ts";
import type { CodeEditor, Format } from "../editor/main.ts";
import { Button, Choice } from "../parts/controls.tsx";
import { Answer } from "../parts/layout.tsx";
import type { EditorScript } from "./load-editor.ts";

export interface Draft {
  readonly form: "Text" | "Hex";
  readonly text: string;
}

export const bytesOf = ({ form, text }: Draft): Bytes => (form === "Hex" ? parseHex(text) : utf8(text));

interface DraftProps {
  readonly script: EditorScript;
  readonly draft: Draft;
  /** The format of the stored value. */
  readonly format: Format | undefined;
  readonly change: (draft: Draft) => void;
}

export function DraftField({ script, draft, format, change }: DraftProps) {
  const host = useRef<HTMLDivElement>(null);
  const editor = useRef<CodeEditor>(undefined);
  const [error, setError] = useState<Error>();
  const { form, text } = draft;
  const language = form === "Hex" ? undefined : (format ?? (/^\s*[{[]/.test(text) ? "JSON" : undefined));
  // Each form has an editor of its own, so that no undo brings hexadecimal digits into a text.
  useLayoutEffect(() => {
    const own = new script.CodeEditor(host.current!, text, {
      changed(text) {
        change({ form, text });
        setError(undefined);
      },
      refused: setError,
    });
    editor.current = own;
    own.focus();
    return () => own.close();
  }, [form]);
  useLayoutEffect(() => editor.current!.highlight(language), [form, language]);
  const convert = (form: Draft["form"]) => {
    try {
      const text = form === "Hex" ? hexOf(bytesOf(draft), " ") : plainTextOf(bytesOf(draft));
      if (text === undefined) throw new Error("These bytes are not plain text.");
      if (form !== draft.form) change({ form, text });
      setError(undefined);
    } catch (problem) {
      setError(problem as Error);
    }
  };
  const indent = () => {
    const indented = indentedJson(text);
    if (indented === undefined)
      setError(new Error(`This is not valid JSON. ${script.problemOf("JSON", text)}.`));
    else editor.current!.replace(indented + (/\r?\n$/.exec(text)?.[0] ?? ""));
  };
  return (
    <div class="draft">
      <div class="head">
        <span>Value{text.startsWith(byteOrderMark) && ", after a byte order mark"}</span>
        {language === "JSON" && (
          <Button class="quiet" onClick={indent}>
            Format JSON
          </Button>
        )}
        <Choice label="Edit as" options={["Text", "Hex"]} chosen={form} choose={convert} />
      </div>
      <div key={form} ref={host} class="editor" />
      <Answer text={error?.message} />
    </div>
  );
}
