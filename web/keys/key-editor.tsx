import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import { hasStatus } from "../api.ts";
import { type Bytes, hexOf, plainTextOf, textOf, utf8 } from "../byte-text.ts";
import type { Format } from "../editor/main.ts";
import { Button, Dialog, Field, Form, useAction } from "../parts/controls.tsx";
import { Answer, Problem } from "../parts/layout.tsx";
import { useWindowEvent } from "../parts/route.ts";
import { useLoad } from "../parts/use-load.ts";
import { bytesOf, type Draft, DraftField } from "./draft-field.tsx";
import { type Conflict, ConflictView } from "./edit-conflict.tsx";
import { type Edit, keepEdit } from "./kept-edit.ts";
import { getKey, keptTtl, putKey, type Version } from "./key-calls.ts";
import { type EditorScript, loadEditor } from "./load-editor.ts";

/** The checks of a larger value would freeze the page. The user can still change its time to live. */
const editedBytesMax = 256 * 1024;

interface EditorProps {
  readonly begun: Edit;
  readonly close: (savedKey?: string) => void;
}

function draftOf(value = utf8("")): Draft | undefined {
  if (value.length > editedBytesMax) return undefined;
  const text = plainTextOf(value);
  return text === undefined ? { form: "Hex", text: hexOf(value, " ") } : { form: "Text", text };
}

export function editOf(key: string, version: Version | null): Edit {
  return { key, version, draft: draftOf(version?.value), ttl: keptTtl(version) };
}

/** The dialog opens before the editor has arrived, so that the keys which the user types are no shortcuts. */
export function KeyEditor(props: EditorProps) {
  const { begun, close } = props;
  const { data: script, error } = useLoad(loadEditor, []);
  return (
    <Dialog title={begun.version ? `Edit ${begun.key}` : "New key"} close={() => close()}>
      <Problem error={error} />
      {script ? <KeyForm {...props} script={script} /> : !error && <p class="empty">Loading the editor…</p>}
    </Dialog>
  );
}

function storedFormat(script: EditorScript, version: Version | null): Format | undefined {
  const text = version && version.value.length <= editedBytesMax && textOf(version.value);
  return text ? script.formatOf(text) : undefined;
}

function warningOf(script: EditorScript, format: Format | undefined, value: Bytes): string | undefined {
  if (format === undefined) return undefined;
  const text = textOf(value);
  const problem = text === undefined ? "It is not UTF-8 text" : script.problemOf(format, text);
  return problem && `The stored value is valid ${format}, and yours is not. ${problem}. Nothing was written.`;
}

/** The second click of a double click could hit a button that has appeared after the first one. */
const onSingleClick = (run: () => void) => (event: MouseEvent) => event.detail <= 1 && run();

/**
 * The form asks again in two cases. After a conflict it keeps the draft, and only the button "Overwrite" writes. It also
 * warns before a broken value replaces valid JSON or YAML.
 */
function KeyForm({ begun, close, script }: EditorProps & { script: EditorScript }) {
  const [edit, setEdit] = useState(begun);
  const { key, version, draft, ttl } = edit;
  const change = (part: Partial<Edit>): void => setEdit((earlier) => ({ ...earlier, ...part }));
  const [conflict, setConflict] = useState<Conflict>();
  const [warned, setWarned] = useState<{ draft: Draft; warning: string }>();
  const overwriting = useAction();
  const seen = conflict ? conflict.stored : version;
  const format = useMemo(() => storedFormat(script, seen), [seen]);
  const storedText = useMemo(() => draftOf(version?.value)?.text, []);
  const warning = warned?.draft === draft ? warned?.warning : undefined;
  useLayoutEffect(() => keepEdit(edit), [edit]);
  // Escape would close the dialog, and users of some editors press it by habit.
  useWindowEvent("keydown", (event) => {
    if ((event as KeyboardEvent).key === "Escape" && draft?.text !== storedText) event.preventDefault();
  });
  // A new key begins with its name, and a value that is too large with its time to live.
  useLayoutEffect(() => {
    if (!version || !draft) document.querySelector<HTMLElement>("dialog input")!.focus();
  }, []);
  const save = async (): Promise<void> => {
    if (ttl.trim() === "keep" && version?.expires && !seen?.expires)
      throw new Error("The key has no TTL to keep any more. Enter a new one, or empty the field.");
    const value = draft ? bytesOf(draft) : (seen ?? version!).value;
    const newWarning = draft && !warning && warningOf(script, format, value);
    if (newWarning) return setWarned({ draft, warning: newWarning });
    try {
      await putKey(key, seen, value, ttl.trim());
      close(key);
    } catch (error) {
      if (!version || !hasStatus(error, 412)) throw error;
      setConflict({ stored: await getKey(key), isRepeated: conflict !== undefined });
      setWarned(undefined);
    }
  };
  const anyway = warning ? " anyway" : "";
  const choices = conflict && (
    <>
      <Button
        class="danger"
        aria-busy={overwriting.isBusy}
        onClick={onSingleClick(() => overwriting.run(save))}
      >
        Overwrite{anyway}
      </Button>
      <Button onClick={onSingleClick(close)}>Discard my change</Button>
    </>
  );
  return (
    <Form verb={`Save${anyway}`} submit={save} cancel={() => close()} choices={choices}>
      <div class="edit">
        <div class="stack">
          {!version && (
            <Field
              label="Key"
              name="key"
              class="code"
              value={key}
              required
              onInput={(event) => change({ key: event.currentTarget.value })}
            />
          )}
          {draft ? (
            <DraftField script={script} draft={draft} format={format} change={(draft) => change({ draft })} />
          ) : (
            <p>The value is too large to edit here. Use kvraft put.</p>
          )}
          <Field
            label="TTL"
            name="ttl"
            value={ttl}
            placeholder="none, or such as 30s, 10m, 24h"
            onInput={(event) => change({ ttl: event.currentTarget.value })}
          />
        </div>
        {conflict && <ConflictView conflict={conflict} draft={draft} ttl={ttl} />}
      </div>
      {version?.lease && !seen?.lease && (
        <Answer
          tone="warn"
          text="The key has lost its lease. If you overwrite it, no lease will delete it."
        />
      )}
      <Answer tone="warn" text={warning} />
      <Answer text={overwriting.error?.message} />
    </Form>
  );
}
