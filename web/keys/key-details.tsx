import { useMemo, useRef } from "preact/hooks";
import { scopeOfKey } from "../access/scope.ts";
import { useRights } from "../access/use-rights.ts";
import { hasStatus, request } from "../api.ts";
import type { Bytes } from "../byte-text.ts";
import { msUntil } from "../cluster/clock.ts";
import { ActionNotes, Button } from "../parts/controls.tsx";
import { emptyKey, Facts, Problem } from "../parts/layout.tsx";
import { useAction } from "../parts/use-action.ts";
import { useLoad } from "../parts/use-load.ts";
import { count, duration } from "../quantities.ts";
import { deleteKey, getKey, undoDeletion, type Version } from "./key-calls.ts";
import { beginEdit } from "./key-editor.tsx";
import { type Change, History, historyOf } from "./key-history.tsx";
import { KeyValue } from "./value-view.tsx";

async function stateOf(key: string) {
  const version = await getKey(key);
  const [last, before] = version ? [] : (await historyOf(key, 2)).versions;
  return { version, deletedAt: last?.type === "put" ? undefined : last?.revision, before };
}

/** Returns why an undo of the deletion would fail, given the version before it. Null while that is not known yet. */
function useUndoProblem(before: Change | undefined): string | undefined | null {
  const { lease, expires } = before ?? {};
  const { data: checked } = useLoad(async () => {
    const error = lease && (await request("GET", `leases/${lease}`).catch((error) => error));
    return { lease, hasEnded: hasStatus(error, 404) };
  }, [lease]);
  if (before === undefined) return "The history has no earlier value.";
  if (expires !== undefined && (msUntil(expires) ?? 1) <= 0)
    return "Its TTL has expired. You can restore a value from the history.";
  if (checked?.lease !== lease) return null;
  return checked?.hasEnded ? "Its lease has ended. You can restore a value from the history." : undefined;
}

/**
 * Returns the same array while its content stays the same, which keeps a revealed secret on the screen. The revision cannot
 * tell that, because a new database uses it again.
 */
function useStableBytes(bytes: Bytes | undefined): Bytes | undefined {
  const kept = useRef(bytes);
  return useMemo(() => {
    const old = kept.current;
    if (bytes?.length !== old?.length || bytes?.some((byte, at) => byte !== old?.[at])) kept.current = bytes;
    return kept.current;
  }, [bytes]);
}

interface DetailsProps {
  readonly name: string;
}

export function KeyDetails(props: DetailsProps) {
  if (useRights().mayRead(scopeOfKey(props.name))) return <ReadableKey {...props} />;
  return (
    <section class="card" aria-label="Key">
      <h2 class="code">{props.name || emptyKey}</h2>
      <p class="note plain">Your roles have no permission to read this key. An administrator can grant it.</p>
    </section>
  );
}

/** The details follow changes. An edit refers to the version with which it began. */
function ReadableKey({ name }: DetailsProps) {
  const mayEdit = useRights().mayEdit(scopeOfKey(name));
  const { data, error } = useLoad(() => stateOf(name), [], "change");
  const action = useAction();
  const { version, deletedAt, before } = data ?? {};
  const undoProblem = useUndoProblem(before);
  const value = useStableBytes(version?.value);
  return (
    <div class="stack">
      <section class="card" aria-label="Key">
        <div class="head">
          <h2 class="code">{name || emptyKey}</h2>
          {version && mayEdit && (
            <Button writes shortcut="e" onClick={() => beginEdit(name, version)}>
              Edit
            </Button>
          )}
          {version && mayEdit && (
            <Button
              writes
              shortcut="Delete"
              class="danger"
              onClick={() => action.run(`Delete ${name}`, (caller) => deleteKey(caller, name, version))}
            >
              Delete
            </Button>
          )}
          {deletedAt && mayEdit && undoProblem === undefined && (
            <Button
              writes
              shortcut="u"
              class="primary"
              onClick={() =>
                action.run(`Undo the deletion of ${name}`, (caller) => undoDeletion(caller, name, deletedAt))
              }
            >
              Undo
            </Button>
          )}
        </div>
        <Problem error={error} />
        <ActionNotes action={action} shownError={error} />
        {version && <Facts of={factsOf(version)} />}
        {value && <KeyValue name={name} value={value} />}
        {version === null && (
          <p class="empty" role="status">
            {deletedAt
              ? `This key was deleted at revision ${deletedAt}. ${undoProblem ?? ""}`
              : "This key does not exist."}
          </p>
        )}
      </section>
      {(data || !error) && <History name={name} current={version ?? null} />}
    </div>
  );
}

function expiryText(expires: string): string {
  const restMs = msUntil(expires);
  if (restMs === undefined) return `${expires.slice(0, 19).replace("T", " ")} UTC`;
  return restMs > 0 ? `in ${duration(restMs)}` : "has expired";
}

function factsOf({ created, modified, count: writes, lease, expires }: Version) {
  const lifetime = expires && <time title={expires}>{expiryText(expires)}</time>;
  return {
    Modified: `revision ${modified}`,
    Created: `revision ${created}`,
    Writes: count(writes),
    Expires: lifetime ?? (lease ? "with its lease" : "never"),
    Lease: lease,
  };
}
