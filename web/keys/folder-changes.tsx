import { useState } from "preact/hooks";
import { phraseOf, queryOf, type Scope, scopeOfKey } from "../access/scope.ts";
import { useRights } from "../access/use-rights.ts";
import { type Query, request, unreadable } from "../api.ts";
import { keyIn } from "../byte-text.ts";
import { Button, Dialog, Form } from "../parts/controls.tsx";
import { HideValuesSwitch } from "../parts/hidden-values.tsx";
import { emptyKey, Problem, Table } from "../parts/layout.tsx";
import { useLoad } from "../parts/use-load.ts";
import { count, keysText } from "../quantities.ts";
import { type Changes, valuesOf, withValues } from "./change-values.tsx";
import { changesIn, EffectTable, type Rollback } from "./folder-rollback.tsx";
import { timeOf } from "./key-history.tsx";
import { readKeys } from "./local-copy.tsx";

const verbs = { put: "put", delete: "deleted", expired: "expired" };
const revisionsPerPage = 10;

export function ChangesButton({ scope, ...style }: { scope: Scope; class?: string }) {
  const [isOpen, setOpen] = useState(false);
  const [undone, setUndone] = useState<number>();
  const title = `Changes of ${phraseOf(scope)}`;
  const back = () => setUndone(undefined);
  return (
    <>
      <Button {...style} aria-label={title} onClick={() => setOpen(true)}>
        Changes
      </Button>
      {isOpen && (
        <Dialog title={title} close={() => setOpen(false)}>
          <ChangeList scope={scope} undo={setUndone} close={() => setOpen(false)} />
        </Dialog>
      )}
      {undone !== undefined && (
        <Dialog title={`Undo revision ${undone}`} close={back}>
          <Undo scope={scope} revision={undone} close={back} />
        </Dialog>
      )}
    </>
  );
}

function ChangeList({
  scope,
  undo,
  close,
}: {
  scope: Scope;
  undo: (revision: number) => void;
  close: () => void;
}) {
  const [newest, setNewest] = useState<number>();
  const query = { ...queryOf(scope), limit: revisionsPerPage, revision: newest };
  const { data, error } = useLoad(async () => {
    const { changes, more } = await readKeys<{ changes: Changes[]; more: boolean }>("changes", query);
    return { changes: await Promise.all(changes.map(withValues)), more };
  }, [newest]);
  const rights = useRights();
  // A large change lists only its first keys. The preview checks the others.
  const mayUndo = ({ keys }: Changes): boolean => keys.every((key) => rights.mayEdit(scopeOfKey(keyIn(key))));
  return (
    <>
      <Problem error={error} />
      <div class="changes">
        <Table
          rows={data?.changes}
          idOf={({ revision }) => revision}
          empty="The history has no change of these keys."
          columns={{
            Revision: ({ revision }) => revision,
            Time: timeOf,
            ...(data?.changes.some(({ user }) => user) && { User: ({ user }: Changes) => user }),
            Change: summaryOf,
            Value: valuesOf,
            Actions: ({ canUndo, ...changes }) =>
              canUndo &&
              mayUndo(changes) && (
                <Button
                  writes
                  class="quiet"
                  aria-label={`Undo revision ${changes.revision}`}
                  onClick={() => undo(changes.revision)}
                >
                  Undo
                </Button>
              ),
          }}
        />
      </div>
      <div class="buttons">
        <HideValuesSwitch />
        {newest && <Button onClick={() => setNewest(undefined)}>Newest</Button>}
        {data?.more && <Button onClick={() => setNewest(data.changes.at(-1)!.revision - 1)}>Older</Button>}
        <Button autofocus onClick={close}>
          Close
        </Button>
      </div>
    </>
  );
}

function summaryOf({ counts, keys }: Changes) {
  const kinds = (["put", "delete", "expired"] as const).filter((kind) => counts[kind] > 0);
  const first = <code>{keyIn(keys[0]!) || emptyKey}</code>;
  if (keys.length === 1)
    return (
      <>
        {verbs[kinds[0]!]} {first}
      </>
    );
  return (
    <>
      {kinds.map((kind) => `${count(counts[kind])} ${verbs[kind]}`).join(", ")}, such as {first}
    </>
  );
}

/** Shows the preview, and then what was done. */
function Undo({ scope, revision, close }: { scope: Scope; revision: number; close: () => void }) {
  const send = async (query: Query): Promise<Rollback> => {
    const response = await request("POST", "undo", {
      query: { ...queryOf(scope), revision, ...query },
      signal: null,
    });
    return response.json().catch(unreadable);
  };
  const { data: preview, error } = useLoad(() => send({ dryRun: 1 }), []);
  const [done, setDone] = useState<Rollback>();
  const shown = done ?? preview;
  const isOver = done !== undefined || preview === undefined || changesIn(preview) === 0;
  const confirm = async () => (isOver ? close() : setDone(await send({ previewed: preview.revision })));
  return (
    <Form
      verb={isOver ? "Close" : `Undo ${keysText(changesIn(preview))}`}
      {...(!isOver && { cancel: close })}
      submit={confirm}
    >
      <Problem error={done ? undefined : error} />
      {shown && (
        <>
          <p role="status">
            {done ? "Undid" : "This takes back"} {keysText(changesIn(shown))}.
            {shown.counts.conflict > 0 &&
              ` Left alone: ${keysText(shown.counts.conflict)} that changed since.`}
          </p>
          <EffectTable keys={shown.keys} />
        </>
      )}
    </Form>
  );
}
