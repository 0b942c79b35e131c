import { useState } from "preact/hooks";
import { queryOf } from "../access/scope.ts";
import { answerMsMax, type Query, request, unreadable } from "../api.ts";
import { keyIn, withVisibleEnds } from "../byte-text.ts";
import { ActionNotes, Button, DialogButton, Field, Form, type Submit } from "../parts/controls.tsx";
import { Answer, emptyKey, type Parent, Table } from "../parts/layout.tsx";
import { useAction } from "../parts/use-action.ts";
import { count as countText, keysText } from "../quantities.ts";
import { answerOf, type Caller, UnknownOutcome, writeOnce } from "../write.ts";
import { rowsMax } from "./listing.ts";

const effects = {
  restore: "comes back",
  revert: "gets its old value",
  delete: "is deleted",
  skip: "is left alone: it has or had a lease, or its old TTL has expired",
  conflict: "is left alone: it has changed since, or shares a transaction with such a key",
};

export interface Rollback {
  readonly dryRun: boolean;
  readonly to: number;
  readonly revision: number;
  readonly deletedUsers?: readonly string[];
  readonly counts: Record<keyof typeof effects, number>;
  readonly keys: readonly (Parameters<typeof keyIn>[0] & { readonly action: keyof typeof effects })[];
}

type Path = "rollback" | "undo";

/** A large rollback or undo takes long, so neither it nor its preview has a timeout. */
export async function previewRollback(
  path: Path,
  query: Query,
  signal: AbortSignal | null = null,
): Promise<Rollback> {
  return (await request("POST", path, { query: { ...query, dryRun: 1 }, signal })).json().catch(unreadable);
}

/** If the answer is lost, returns a new preview in its place, provided that this finds all keys as they should be. */
export async function sendRollback(caller: Caller, path: Path, query: Query): Promise<Rollback> {
  try {
    return await answerOf(await writeOnce(caller, "POST", path, { query, signal: null }));
  } catch (error) {
    if (!(error instanceof UnknownOutcome)) throw error;
    const rest = await previewRollback(
      path,
      { ...query, previewed: undefined },
      AbortSignal.timeout(answerMsMax),
    ).catch(() => {});
    if (rest && changesIn(rest) + rest.counts.conflict === 0) return rest;
    throw error;
  }
}

/** The outcome of a write for which `sendRollback` has returned a preview. */
export function FoundDone({ children }: Parent) {
  return (
    <p role="status">
      Done. The answer was lost, but a check has found the keys as they were then. {children}
    </p>
  );
}

export const changesIn = ({ counts }: Rollback) => counts.restore + counts.revert + counts.delete;

/**
 * Shows the outcome of a write without an idempotency key. If it has changed fewer keys than expected, the answer may be that
 * to the browser's second request. See `DoubtfulRefusal`.
 */
export function Outcome({ changed, expected, children }: Parent & { changed: number; expected: number }) {
  const isShort = changed < expected;
  const doubt = `${changed === 0 ? "The" : "Other"} keys had changed already. If the browser has sent the request twice, your change may have been saved for them by the first one. Check that in Changes.`;
  return (
    <>
      {(changed > 0 || !isShort) && <p role="status">{children}</p>}
      <Answer tone="warn" text={isShort ? doubt : undefined} />
    </>
  );
}

export function RollbackButton({ prefix }: { prefix: string }) {
  return (
    <DialogButton
      label="Roll back"
      title={`Roll back the keys that start with ${withVisibleEnds(prefix)}`}
      content={(close) => <Steps prefix={prefix} close={close} />}
    />
  );
}

/** Asks for the time, shows the preview, and then what was done. */
function Steps({ prefix, close }: { prefix: string; close: () => void }) {
  const [shown, setShown] = useState<Rollback>();
  const [done, setDone] = useState<Rollback>();
  const [author, setAuthor] = useState("");
  const [isPartial, setPartial] = useState(false);
  const listing = useAction();
  const query = { ...queryOf({ prefix }), ...(author && { author, partial: isPartial ? 1 : undefined }) };
  if (shown === undefined)
    return (
      <Form
        key="time"
        verb="Preview"
        cancel={close}
        submit={(field) => previewRollback("rollback", { ...query, to: field("to").trim() }).then(setShown)}
      >
        <Field
          label="How long ago, a time with its zone, or a revision"
          name="to"
          placeholder="such as 10m, 2026-11-25 08:00 UTC, or 1234"
          required
        />
        <Field
          label="Only the changes of this user"
          name="author"
          value={author}
          placeholder="empty for all users"
          onInput={(event) => setAuthor(event.currentTarget.value)}
        />
        {author && (
          <label class="check">
            <input
              type="checkbox"
              checked={isPartial}
              onChange={(event) => setPartial(event.currentTarget.checked)}
            />{" "}
            Take back each key that this user wrote last, even if that divides a transaction
          </label>
        )}
        <p>Keys that are younger are deleted. To take back a single change, use Undo in Changes.</p>
      </Form>
    );
  const { to, revision, counts, keys } = done ?? shown;
  const count = changesIn(shown);
  if (done)
    return (
      <Form key="done" verb="Close" submit={async () => close()}>
        {done.dryRun ? (
          <FoundDone>To undo that, roll back to revision {shown.revision}.</FoundDone>
        ) : (
          <Outcome changed={changesIn(done)} expected={count}>
            Rolled back {keysText(changesIn(done))}. To undo that, roll back to revision {revision}.
            {counts.conflict > 0 &&
              ` Left ${keysText(counts.conflict)} that ${author ? "others have changed too, or that share a transaction with such a key" : "changed after the preview"}.`}
          </Outcome>
        )}
        {counts.conflict > 0 && <EffectTable keys={keys.filter(({ action }) => action === "conflict")} />}
      </Form>
    );
  const total = count + counts.skip + counts.conflict;
  const listAll = () =>
    listing.run("List the keys", ({ signal }) =>
      previewRollback("rollback", { ...query, to, previewed: revision, listed: rowsMax }, signal).then(
        setShown,
      ),
    );
  const confirm: Submit = async (_, caller) =>
    count === 0
      ? setShown(undefined)
      : setDone(await sendRollback(caller, "rollback", { ...query, to, previewed: revision }));
  return (
    <Form
      key="preview"
      verb={count === 0 ? "Back" : `Roll back ${keysText(count)}`}
      cancel={close}
      submit={confirm}
    >
      <p role="status">
        To revision {to}
        {author && `, only the changes of ${author}`}: {counts.restore} to bring back, {counts.revert} to
        change, {counts.delete} to delete{counts.skip > 0 && `, ${counts.skip} skipped`}
        {counts.conflict > 0 && `, ${counts.conflict} in conflict`}.
      </p>
      <Answer
        tone="warn"
        text={
          shown.deletedUsers?.length
            ? `Deleted users have changed these keys too: ${shown.deletedUsers.join(", ")}. You can give such a name as the user.`
            : undefined
        }
      />
      <EffectTable keys={keys} />
      {keys.length < total && (
        <div class="dismissible">
          <small>
            The list has {countText(keys.length)} of {keysText(total)}, the first of each kind.
          </small>
          {keys.length < rowsMax && (
            <Button onClick={listAll}>Show {total > rowsMax ? "more" : "all"}</Button>
          )}
        </div>
      )}
      <ActionNotes action={listing} />
    </Form>
  );
}

export function EffectTable({ keys }: Pick<Rollback, "keys">) {
  return (
    <Table
      rows={keys}
      idOf={keyIn}
      empty="The keys are as they were then."
      columns={{
        Key: (row) => <code>{keyIn(row) || emptyKey}</code>,
        Effect: ({ action }) => effects[action],
      }}
    />
  );
}
