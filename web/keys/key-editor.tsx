import { useState } from "preact/hooks";
import { hasStatus } from "../api.ts";
import { hexOf, parseHex, plainTextOf, utf8 } from "../byte-text.ts";
import { Choice, Dialog, Field, Form, type Submit } from "../parts/controls.tsx";
import { Problem } from "../parts/layout.tsx";
import { getKey, keptTtl, putKey, type Version } from "./key-calls.ts";
import { ValueView } from "./value-view.tsx";

/** A text field is too slow for more. The user can still change the time to live of a larger value. */
const editedBytesMax = 256 * 1024;

interface EditorProps {
  /** The key, or the proposal for a new one. */
  readonly name: string;
  /** Null for a new key. */
  readonly version: Version | null;
  readonly close: (savedKey?: string) => void;
}

interface Draft {
  readonly form: "Text" | "Hex";
  readonly text: string;
}

const bytesOf = ({ form, text }: Draft) => (form === "Hex" ? parseHex(text) : utf8(text));

function draftOf(value = utf8("")): Draft | undefined {
  if (value.length > editedBytesMax) return undefined;
  const text = plainTextOf(value);
  return text === undefined ? { form: "Hex", text: hexOf(value, " ") } : { form: "Text", text };
}

/** After a conflict the editor keeps the draft and shows the other writer's value. Only then can the user overwrite it. */
export function KeyEditor({ name, version, close }: EditorProps) {
  const [key, setKey] = useState(name);
  const [seen, setSeen] = useState(version);
  const [draft, setDraft] = useState(() => draftOf(version?.value));
  const hasConflict = seen !== version;
  const save: Submit = async (field) => {
    const ttl = field("ttl").trim();
    if (ttl === "keep" && version?.expires && !seen?.expires)
      throw new Error("The key has no time to live to keep any more. Enter a new one, or empty the field.");
    try {
      await putKey(key, seen, draft ? bytesOf(draft) : (seen ?? version!).value, ttl);
      close(key);
    } catch (error) {
      if (version && hasStatus(error, 412)) setSeen(await getKey(key));
      throw error;
    }
  };
  return (
    <Dialog title={version ? `Edit ${name}` : "New key"} close={() => close()}>
      <Form verb={hasConflict ? "Overwrite" : "Save"} submit={save} cancel={() => close()}>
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
          <DraftField draft={draft} change={setDraft} />
        ) : (
          <p>The value is too large to edit here. Use kvraft put.</p>
        )}
        <Field
          label="Time to live"
          name="ttl"
          defaultValue={keptTtl(version)}
          placeholder="none, or such as 30s, 10m, 24h"
        />
        {hasConflict && (
          <h3>{seen ? `The value at revision ${seen.modified}` : "The key has been deleted"}</h3>
        )}
        {hasConflict && seen && <ValueView value={seen.value} />}
      </Form>
    </Dialog>
  );
}

function DraftField({ draft, change }: { draft: Draft; change: (draft: Draft) => void }) {
  const [error, setError] = useState<Error>();
  const convert = (form: Draft["form"]) => {
    try {
      const text = form === "Hex" ? hexOf(bytesOf(draft), " ") : plainTextOf(bytesOf(draft));
      if (text === undefined)
        throw new Error("These bytes are not plain text. A text field would change them.");
      change({ form, text });
      setError(undefined);
    } catch (problem) {
      setError(problem as Error);
    }
  };
  return (
    <>
      <label>
        Value
        <textarea
          rows={7}
          spellcheck={false}
          value={draft.text}
          onInput={(event) => change({ ...draft, text: event.currentTarget.value })}
        />
      </label>
      <Choice label="Edit as" options={["Text", "Hex"]} chosen={draft.form} choose={convert} />
      <Problem error={error} />
    </>
  );
}
