import { useState } from "preact/hooks";
import { allKeys, phraseOf, queryOf, type Scope, scopeOfKey } from "../access/scope.ts";
import { useRights } from "../access/use-rights.ts";
import { keyIn } from "../byte-text.ts";
import { Button, Dialog, Form, type Submit } from "../parts/controls.tsx";
import { HideValuesSwitch } from "../parts/hidden-values.tsx";
import { Answer, emptyKey, Problem, Table } from "../parts/layout.tsx";
import { useLoad } from "../parts/use-load.ts";
import { count, keysText } from "../quantities.ts";
import { UnknownOutcome } from "../write.ts";
import { type Changes, valuesOf, withValues } from "./change-values.tsx";
import {
  changesIn,
  EffectTable,
  FoundDone,
  Outcome,
  previewRollback,
  type Rollback,
  sendRollback,
} from "./folder-rollback.tsx";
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
          empty={`The history has no ${newest ? "older " : ""}change of these keys.`}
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
        {data?.more && (
          <Button data-repeats onClick={() => setNewest(data.changes.at(-1)!.revision - 1)}>
            Older
          </Button>
        )}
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

/**
 * Shows the preview, and then what was done. A transaction may also have keys outside of the list's scope, so the default is
 * the whole revision, if the user may read all keys. A partial undo has only the unchanged keys of the scope.
 */
function Undo({ scope, revision, close }: { scope: Scope; revision: number; close: () => void }) {
  const seesAll = useRights().mayRead(allKeys);
  const queries = { whole: queryOf(seesAll ? allKeys : scope), part: { ...queryOf(scope), partial: 1 } };
  const previews = {
    whole: useLoad(() => previewRollback("undo", { ...queries.whole, revision }), []),
    part: useLoad(() => previewRollback("undo", { ...queries.part, revision }), []),
  };
  const [extent, setExtent] = useState<"whole" | "part">("whole");
  const [done, setDone] = useState<Rollback>();
  // The keys of an undo that has been or may have been made. The preview loads again after it, and then finds them changed.
  const [expected, setExpected] = useState(0);
  const { data: preview, error } = previews[extent];
  const [keys, partKeys] = [preview, previews.part.data].map((each) => (each ? changesIn(each) : 0)) as [
    number,
    number,
  ];
  const isOver = done !== undefined || keys === 0;
  const seemsDone = done === undefined && keys < expected;
  const shown = seemsDone || done?.dryRun ? undefined : (done ?? preview);
  const offersPart =
    done === undefined && !seemsDone && (preview ?? error) !== undefined && partKeys > 0 && partKeys !== keys;
  const previewPart = (): void => {
    setExtent("part");
    setExpected(0);
  };
  const confirm: Submit = async (_, caller) => {
    if (isOver) return close();
    setExpected(keys);
    try {
      setDone(
        await sendRollback(caller, "undo", { ...queries[extent], revision, previewed: preview!.revision }),
      );
    } catch (failure) {
      if (!(failure instanceof UnknownOutcome)) setExpected(0);
      throw failure;
    }
  };
  return (
    <Form
      verb={isOver ? "Close" : `Undo ${keysText(keys)}`}
      {...(!isOver && { cancel: close })}
      submit={confirm}
      // A click that is meant for Close must not hit Undo, which appears with the preview.
      choices={!preview && !error && <Button onClick={close}>Cancel</Button>}
    >
      <Problem error={done ? undefined : error} />
      {seemsDone && (
        <Answer
          tone="warn"
          text={"The keys have changed since the preview, probably by your undo. Check that in Changes."}
        />
      )}
      {done?.dryRun && <FoundDone />}
      {shown && (
        <Outcome changed={done ? changesIn(done) : 0} expected={done ? expected : 0}>
          {statusOf(shown, extent === "part")}
        </Outcome>
      )}
      {!seesAll && !isOver && (
        <p>
          You may not read all keys, so this covers only {phraseOf(scope)}. The revision may have changed
          others.
        </p>
      )}
      {offersPart && (
        <p>
          A partial undo takes back only the unchanged keys of this list, which can leave half of a
          transaction. <Button onClick={previewPart}>Preview a partial undo</Button>
        </p>
      )}
      {shown && <EffectTable keys={shown.keys} />}
    </Form>
  );
}

function statusOf(undo: Rollback, isPartial: boolean): string {
  const { conflict, skip } = undo.counts;
  if (conflict > 0 && !isPartial)
    return `The revision cannot be undone, because ${keysText(conflict)} ${skip > 0 ? "would stay, with a lease or an expired TTL" : "changed since"}.`;
  const left = conflict === 0 ? "" : ` Left alone: ${keysText(conflict)} that changed since.`;
  return `${undo.dryRun ? "This takes back" : "Undid"} ${keysText(changesIn(undo))}.${left}`;
}
