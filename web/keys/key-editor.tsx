import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import { hasStatus } from "../api.ts";
import { type Bytes, hexOf, plainTextOf, textOf, utf8 } from "../byte-text.ts";
import type { Format } from "../editor/main.ts";
import { Dialog, Field, Form, type Submit } from "../parts/controls.tsx";
import { Problem } from "../parts/layout.tsx";
import { useLoad } from "../parts/use-load.ts";
import { bytesOf, type Draft, DraftField } from "./draft-field.tsx";
import { getKey, keptTtl, putKey, type Version } from "./key-calls.ts";
import { type EditorScript, loadEditor } from "./load-editor.ts";
import { ValueView } from "./value-view.tsx";

/** The checks of a larger value would freeze the page. The user can still change its time to live. */
const editedBytesMax = 256 * 1024;

interface EditorProps {
  /** The key, or the proposal for a new one. */
  readonly name: string;
  /** Null for a new key. */
  readonly version: Version | null;
  readonly close: (savedKey?: string) => void;
}

function draftOf(value = utf8("")): Draft | undefined {
  if (value.length > editedBytesMax) return undefined;
  const text = plainTextOf(value);
  return text === undefined ? { form: "Hex", text: hexOf(value, " ") } : { form: "Text", text };
}

/** The dialog opens before the editor has arrived, so that the keys which the user types are no shortcuts. */
export function KeyEditor(props: EditorProps) {
  const { name, version, close } = props;
  const { data: script, error } = useLoad(loadEditor, []);
  return (
    <Dialog title={version ? `Edit ${name}` : "New key"} close={() => close()}>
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

/**
 * The form asks again in two cases. After a conflict it keeps the draft and shows the other writer's value. It also warns
 * before a broken value replaces valid JSON or YAML.
 */
function KeyForm({ name, version, close, script }: EditorProps & { script: EditorScript }) {
  const [key, setKey] = useState(name);
  const [seen, setSeen] = useState(version);
  const [draft, setDraft] = useState(() => draftOf(version?.value));
  const [warned, setWarned] = useState<{ draft: Draft; warning: string }>();
  const format = useMemo(() => storedFormat(script, seen), [seen]);
  const warning = warned?.draft === draft ? warned?.warning : undefined;
  const hasConflict = seen !== version;
  // A new key begins with its name, and a value that is too large with its time to live.
  useLayoutEffect(() => {
    if (!version || !draft) document.querySelector<HTMLElement>("dialog input")!.focus();
  }, []);
  const save: Submit = async (field) => {
    const ttl = field("ttl").trim();
    if (ttl === "keep" && version?.expires && !seen?.expires)
      throw new Error("The key has no TTL to keep any more. Enter a new one, or empty the field.");
    const value = draft ? bytesOf(draft) : (seen ?? version!).value;
    const newWarning = draft && !warning && warningOf(script, format, value);
    if (newWarning) return setWarned({ draft, warning: newWarning });
    try {
      await putKey(key, seen, value, ttl);
      close(key);
    } catch (error) {
      if (version && hasStatus(error, 412)) setSeen(await getKey(key));
      throw error;
    }
  };
  const verb = hasConflict ? "Overwrite" : "Save";
  return (
    <Form verb={warning ? `${verb} anyway` : verb} submit={save} cancel={() => close()}>
      {!version && (
        <Field
          label="Key"
          name="key"
          class="code"
          value={key}
          required
          onInput={(event) => setKey(event.currentTarget.value)}
        />
      )}
      {draft ? (
        <DraftField script={script} draft={draft} format={format} change={setDraft} />
      ) : (
        <p>The value is too large to edit here. Use kvraft put.</p>
      )}
      <Field
        label="TTL"
        name="ttl"
        defaultValue={keptTtl(version)}
        placeholder="none, or such as 30s, 10m, 24h"
      />
      {hasConflict && <h3>{seen ? `The value at revision ${seen.modified}` : "The key has been deleted"}</h3>}
      {hasConflict && seen && <ValueView value={seen.value} />}
      {warning && (
        <p class="note warn" role="alert">
          {warning}
        </p>
      )}
    </Form>
  );
}
