import { useState } from "preact/hooks";
import { queryOf } from "../access/scope.ts";
import { hasStatus } from "../api.ts";
import { keyIn, withVisibleEnds } from "../byte-text.ts";
import { Button, DialogButton, Form, type Submit } from "../parts/controls.tsx";
import { Problem } from "../parts/layout.tsx";
import { useLoad } from "../parts/use-load.ts";
import { count, keysText } from "../quantities.ts";
import { answerOf, takesIdempotencyKeys, write, writeOnce } from "../write.ts";
import { EffectTable, FoundDone, Outcome, type Rollback, sendRollback } from "./folder-rollback.tsx";
import { countOf, pagesOf, rowsMax } from "./listing.ts";

/** The search for leases reads the values too, so it ends after this many pages of at most 1 MiB. */
const checkedPagesMax = 8;

interface Deletion {
  readonly deleted: number;
  /** A large deletion takes several. A server of an earlier release names none. */
  readonly revisions?: readonly number[];
  /** The keys that the dialog has counted, or 0 if an idempotency key makes the answer certain. */
  readonly expected: number;
}

interface DeletionProps {
  readonly prefix: string;
  readonly deleted: () => void;
}

/** The dialog stays open when the prefix has no keys any more, because it then offers the undo. */
export function DeletionButton({ hasKeys, ...props }: DeletionProps & { readonly hasKeys: boolean }) {
  return (
    <DialogButton
      hidden={!hasKeys}
      class="danger"
      label="Delete"
      title={`Delete all keys that start with ${withVisibleEnds(props.prefix)}`}
      content={(close) => <Steps {...props} close={close} />}
    />
  );
}

/** Asks, says what was deleted, and then what an undo has brought back. */
function Steps({ prefix, deleted, close }: DeletionProps & { readonly close: () => void }) {
  const [deletion, setDeletion] = useState<Deletion>();
  const [undos, setUndos] = useState<readonly Rollback[]>([]);
  // The prefix may have been on the screen for hours.
  const { data: total } = useLoad(() => countOf({ prefix }), []);
  const query = queryOf({ prefix });
  if (deletion === undefined) {
    const send: Submit = async (_, caller) => {
      let isCertain = takesIdempotencyKeys();
      const response = await write(caller, "DELETE", "kv", { query, signal: null }).catch((error) => {
        if (!hasStatus(error, 400)) throw error;
        // Too many keys for one transaction, and so for an idempotency key.
        isCertain = false;
        return writeOnce(caller, "DELETE", "kv", { query, signal: null });
      });
      setDeletion({ ...(await answerOf<Deletion>(response)), expected: isCertain ? 0 : (total ?? 1) });
      deleted();
    };
    return (
      <Form key="question" verb="Delete" cancel={close} submit={send}>
        <Warning prefix={prefix} total={total} />
      </Form>
    );
  }
  const rest = deletion.revisions?.slice(undos.length) ?? [];
  const undo: Submit = async (_, caller) => {
    for (const revision of rest) {
      const done = await sendRollback(caller, "undo", { ...query, revision, partial: 1 });
      setUndos((earlier) => [...earlier, done]);
    }
  };
  const restored = undos.reduce((sum, { counts }) => sum + counts.restore, 0);
  const skipped = undos.reduce((sum, { counts }) => sum + counts.skip, 0);
  const left = undos.flatMap(({ keys }) => keys.filter(({ action }) => action !== "restore"));
  const closing = <Button onClick={close}>Close</Button>;
  return (
    <Form
      key="result"
      verb="Undo this deletion"
      cancel={close}
      cancelVerb="Close"
      submit={undo}
      choices={rest.length === 0 && closing}
    >
      {undos.length === 0 ? (
        <Outcome changed={deletion.deleted} expected={deletion.expected}>
          Deleted {keysText(deletion.deleted)}.
        </Outcome>
      ) : undos.some(({ dryRun }) => dryRun) ? (
        rest.length === 0 && <FoundDone>{left.length > 0 && "These are the exceptions:"}</FoundDone>
      ) : (
        <Outcome changed={restored} expected={rest.length === 0 ? deletion.deleted - skipped : 0}>
          Brought back {count(restored)} of {keysText(deletion.deleted)}.
        </Outcome>
      )}
      {left.length > 0 && <EffectTable keys={left} />}
    </Form>
  );
}

async function leasedKeysOf(prefix: string): Promise<{ leased: object[]; checked: number; isAll: boolean }> {
  const leased: object[] = [];
  let [pages, checked] = [0, 0];
  for await (const { records, nextQuery } of pagesOf({ ...queryOf({ prefix }), limit: rowsMax })) {
    leased.push(...records.filter((record) => "lease" in record));
    checked += records.length;
    if (nextQuery !== undefined && ++pages === checkedPagesMax) return { leased, checked, isAll: false };
  }
  return { leased, checked, isAll: true };
}

function Warning({ prefix, total }: { prefix: string; total: number | undefined }) {
  const { data, error } = useLoad(() => leasedKeysOf(prefix), []);
  const [first] = data?.leased ?? [];
  return (
    <>
      <p>
        This deletes <b>{total === undefined ? "the keys" : keysText(total)}</b>, including those below longer
        prefixes. You can undo that as long as the history has the deletion, except for keys with a lease and
        keys whose TTL expires meanwhile.
      </p>
      <Problem error={error} />
      {data && first && (
        <p class="note warn">
          {data.isAll ? "" : `Among the first ${keysText(data.checked)}, `}
          {keysText(data.leased.length)} with a lease cannot come back, such as <code>{keyIn(first)}</code>.
        </p>
      )}
    </>
  );
}
