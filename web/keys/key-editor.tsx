import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import { hasStatus } from "../api.ts";
import { type Bytes, hexOf, keyOfTyped, plainTextOf, textOf, typedFormOf, utf8 } from "../byte-text.ts";
import type { Format } from "../editor/main.ts";
import { ActionNotes, Button, Dialog, Field, Form } from "../parts/controls.tsx";
import { Answer, Problem } from "../parts/layout.tsx";
import { linkTo, routeNow, useWindowEvent } from "../parts/route.ts";
import { useAction, useIsMounted } from "../parts/use-action.ts";
import { useLoad } from "../parts/use-load.ts";
import type { Caller } from "../write.ts";
import { bytesOf, type Draft, DraftField } from "./draft-field.tsx";
import { type Conflict, ConflictView } from "./edit-conflict.tsx";
import { type Edit, keepEdit, keptEdit } from "./kept-edit.ts";
import { getKey, keptTtl, putKey, type Version } from "./key-calls.ts";
import { type LeaseChoice, LifetimeChanges } from "./lifetime-changes.tsx";
import { type EditorScript, loadEditor } from "./load-editor.ts";

/** The checks of a larger value would freeze the page. The user can still change its time to live. */
const editedBytesMax = 256 * 1024;

function draftOf(value = utf8("")): Draft | undefined {
  if (value.length > editedBytesMax) return undefined;
  const text = plainTextOf(value);
  return text === undefined ? { form: "Hex", text: hexOf(value, " ") } : { form: "Text", text };
}

export function beginEdit(key: string, version: Version | null): void {
  keepEdit({
    key,
    proposal: key,
    typedKey: typedFormOf(key),
    version,
    draft: draftOf(version?.value),
    ttl: keptTtl(version),
    isChanged: false,
  });
}

const close = (): void => keepEdit(undefined);
const change = (part: Partial<Edit>): void => keepEdit({ ...keptEdit()!, ...part, isChanged: true });
const titleOf = ({ key, version }: Edit): string => (version ? `Edit ${key}` : "New key");

/** Shows the open edit above any page. */
export function KeyEditor() {
  const [edit, setEdit] = useState(keptEdit);
  useWindowEvent("edit", () => setEdit(keptEdit()));
  useWindowEvent("popstate", () => keptEdit()?.isChanged || close());
  return edit ? <EditDialog edit={edit} /> : null;
}

/** The dialog opens before the editor has arrived, so that the keys which the user types are no shortcuts. */
function EditDialog({ edit }: { edit: Edit }) {
  const { data: script, error } = useLoad(loadEditor, []);
  return (
    <Dialog title={titleOf(edit)} close={close} isPinned={edit.isChanged}>
      <Problem error={error} />
      {script ? <KeyForm edit={edit} script={script} /> : !error && <p class="empty">Loading the editor…</p>}
    </Dialog>
  );
}

function showNewKey(key: string): void {
  const { page, query } = routeNow();
  location.assign(linkTo("keys", { prefix: (page === "keys" && query.get("prefix")) || undefined, key }));
}

/** Enter in the name of a new key would save it before it has a value. */
function moveToValue(event: KeyboardEvent): void {
  if (event.key !== "Enter" || event.ctrlKey || event.metaKey || event.isComposing) return;
  event.preventDefault();
  document.querySelector("dialog .editor")!.shadowRoot!.querySelector<HTMLElement>(".cm-content")!.focus();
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
 * The form asks again in two cases. After a conflict it keeps the draft, and only the button "Overwrite" writes. It also
 * warns before a broken value replaces valid JSON or YAML.
 */
function KeyForm({ edit, script }: { edit: Edit; script: EditorScript }) {
  const { key, proposal, typedKey, version, draft } = edit;
  const ttl = edit.ttl.trim().replace(/^none$/, "");
  const isMounted = useIsMounted();
  const [savedAt, setSavedAt] = useState<number>();
  const [conflict, setConflict] = useState<Conflict>();
  const [warned, setWarned] = useState<{ draft: Draft; warning: string }>();
  const [leaseChoice, chooseLease] = useState<LeaseChoice>();
  const overwriting = useAction();
  const seen = conflict ? conflict.stored : version;
  const format = useMemo(() => storedFormat(script, seen), [seen]);
  const warning = warned?.draft === draft ? warned?.warning : undefined;
  // A new key begins with its name, and a value that is too large with its time to live.
  useLayoutEffect(() => {
    if (!version || !draft) document.querySelector<HTMLElement>("dialog input")!.focus();
  }, []);
  /** Closes the editor, unless the user has typed on while the write was under way. */
  const finish = async (revision: number): Promise<void> => {
    if (keptEdit() === edit) {
      close();
      if (!version) showNewKey(key);
      return;
    }
    setSavedAt(revision);
    // Without the saved version, the next write would show the user's own one as a conflict.
    const saved = await getKey(key, revision).catch(() => null);
    if (!saved || !isMounted() || keptEdit()?.key !== key) return;
    setConflict(undefined);
    change({ version: saved });
  };
  const save = async (caller: Caller): Promise<void> => {
    if (ttl === "keep" && version?.expires && !seen?.expires)
      throw new Error("The key has no TTL to keep any more. Enter a new one, or empty the field.");
    const hasNewLease = seen?.lease !== undefined && seen.lease !== version?.lease;
    if (hasNewLease && leaseChoice === undefined)
      throw new Error("Choose whether the key keeps its new lease. Nothing was written.");
    const lease = hasNewLease && leaseChoice === "No lease" ? undefined : seen?.lease;
    const value = draft ? bytesOf(draft) : (seen ?? version!).value;
    const newWarning = draft && !warning && warningOf(script, format, value);
    if (newWarning) return setWarned({ draft, warning: newWarning });
    try {
      const revision = await putKey(caller, key, seen && { ...seen, lease }, value, ttl);
      if (isMounted()) await finish(revision);
    } catch (error) {
      if (!version || !hasStatus(error, 412)) throw error;
      const stored = await getKey(key);
      if (!isMounted()) throw error;
      setConflict({ stored, isRepeated: conflict !== undefined });
      setWarned(undefined);
      chooseLease(undefined);
    }
  };
  const anyway = warning ? " anyway" : "";
  const choices = conflict && (
    <>
      <Button
        class="danger"
        aria-busy={overwriting.isBusy}
        onClick={() => overwriting.run(titleOf(edit), save)}
      >
        Overwrite{anyway}
      </Button>
      <Button onClick={close}>Discard my change</Button>
    </>
  );
  return (
    <Form verb={`Save${anyway}`} submit={(_, caller) => save(caller)} cancel={close} choices={choices}>
      <div class="edit">
        <div class="stack">
          {!version && (
            <Field
              label="Key"
              name="key"
              class="code"
              value={typedKey}
              required
              onInput={({ currentTarget: { value } }) =>
                change({ typedKey: value, key: keyOfTyped(value, proposal) })
              }
              onKeyDown={moveToValue}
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
            value={edit.ttl}
            placeholder="empty for none, or such as 30s, 10m, 24h"
            onInput={(event) => change({ ttl: event.currentTarget.value })}
          />
        </div>
        {conflict && <ConflictView name={key} conflict={conflict} draft={draft} />}
      </div>
      {conflict && version && (
        <LifetimeChanges
          before={version}
          stored={conflict.stored}
          ttl={ttl}
          chosen={leaseChoice}
          choose={chooseLease}
        />
      )}
      {savedAt && (
        <Answer
          tone="warn"
          text={`Saved at revision ${savedAt}. What you have typed since then is not saved yet.`}
        />
      )}
      <Answer tone="warn" text={warning} />
      <ActionNotes action={overwriting} />
    </Form>
  );
}
