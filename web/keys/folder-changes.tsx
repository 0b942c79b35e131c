import { useState } from "preact/hooks";
import { type Query, request, unreadable } from "../api.ts";
import { keyIn } from "../byte-text.ts";
import { Button, Dialog, Form } from "../parts/controls.tsx";
import { emptyKey, Problem, Table } from "../parts/layout.tsx";
import { useLoad } from "../parts/use-load.ts";
import { count, keysText } from "../quantities.ts";
import { type Changes, valuesOf, withValues } from "./change-values.tsx";
import { changesIn, EffectTable, type Rollback } from "./folder-rollback.tsx";
import { timeOf } from "./key-history.tsx";
import { queryOf } from "./listing.ts";
import { readKeys } from "./local-copy.tsx";

const verbs = { put: "put", delete: "deleted", expired: "expired" };
const revisionsPerPage = 10;

export function ChangesButton({ prefix }: { prefix: string }) {
  const [isOpen, setOpen] = useState(false);
  const [undone, setUndone] = useState<number>();
  const title = prefix === "" ? "Changes of all keys" : `Changes of the keys that start with ${prefix}`;
  const back = () => setUndone(undefined);
  return (
    <>
      <Button aria-label={title} onClick={() => setOpen(true)}>
        Changes
      </Button>
      {isOpen && (
        <Dialog title={title} close={() => setOpen(false)}>
          <ChangeList prefix={prefix} undo={setUndone} close={() => setOpen(false)} />
        </Dialog>
      )}
      {undone !== undefined && (
        <Dialog title={`Undo revision ${undone}`} close={back}>
          <Undo prefix={prefix} revision={undone} close={back} />
        </Dialog>
      )}
    </>
  );
}

function ChangeList({
  prefix,
  undo,
  close,
}: {
  prefix: string;
  undo: (revision: number) => void;
  close: () => void;
}) {
  const [newest, setNewest] = useState<number>();
  const query = { ...queryOf(prefix), limit: revisionsPerPage, revision: newest };
  const { data, error } = useLoad(async () => {
    const { changes, more } = await readKeys<{ changes: Changes[]; more: boolean }>("changes", query);
    return { changes: await Promise.all(changes.map(withValues)), more };
  }, [newest]);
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
            Actions: ({ revision, canUndo }) =>
              canUndo && (
                <Button
                  writes
                  class="quiet"
                  aria-label={`Undo revision ${revision}`}
                  onClick={() => undo(revision)}
                >
                  Undo
                </Button>
              ),
          }}
        />
      </div>
      <div class="buttons">
        {newest && <Button onClick={() => setNewest(undefined)}>Newest</Button>}
        {data?.more && <Button onClick={() => setNewest(data.changes.at(-1)!.revision - 1)}>Older</Button>}
        <Button onClick={close}>Close</Button>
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
function Undo({ prefix, revision, close }: { prefix: string; revision: number; close: () => void }) {
  const send = async (query: Query): Promise<Rollback> => {
    const response = await request("POST", "undo", {
      query: { ...queryOf(prefix), revision, ...query },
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
