import { useState } from "preact/hooks";
import { scopeOfKey } from "../access/scope.ts";
import { useRights } from "../access/use-rights.ts";
import { hasStatus, hexKey } from "../api.ts";
import { type Bytes, bytesIn, previewOf } from "../byte-text.ts";
import { ActionNotes, Button, Dialog } from "../parts/controls.tsx";
import { ListedValue } from "../parts/hidden-values.tsx";
import { Badge, Card, Problem, Table } from "../parts/layout.tsx";
import { useAction } from "../parts/use-action.ts";
import { useLoad } from "../parts/use-load.ts";
import { changedLines } from "./changed-lines.ts";
import { DiffView } from "./diff-view.tsx";
import { getKey, keptTtl, putKey, type Version } from "./key-calls.ts";
import { readKeys } from "./local-copy.tsx";
import { ValueView } from "./value-view.tsx";

export interface Change {
  readonly type: string;
  readonly revision: number;
  /** Up to a minute early. Absent for a version from before the last compaction. */
  readonly time?: string;
  readonly user?: string;
  readonly lease?: string;
  readonly expires?: string;
}

const versionsPerPage = 10;

export function historyOf(key: string, limit: number, revision?: number) {
  return readKeys<{ versions: Change[]; more: boolean }>(`history/${hexKey(key)}`, {
    encoding: "hex",
    limit,
    revision,
  });
}

export function timeOf({ time }: Pick<Change, "time">) {
  if (time === undefined) return "unknown";
  const style = { month: "short", day: "numeric", hour: "2-digit", minute: "2-digit" } as const;
  return (
    <time dateTime={time} title="Up to a minute early">
      {new Date(time).toLocaleString(undefined, style)}
    </time>
  );
}

export function History({ name, current }: { name: string; current: Version | null }) {
  const [newest, setNewest] = useState<number>();
  // A restore replaces only the version that was on the screen before the dialog covered it.
  const [shown, show] = useState<{ change: Change; value: Bytes; seen: Version | null }>();
  const { data, error } = useLoad(() => historyOf(name, versionsPerPage, newest), [newest], "change");
  const action = useAction();
  const mayEdit = useRights().mayEdit(scopeOfKey(name));
  const restore = (value: Bytes, seen: Version | null) => {
    show(undefined);
    action.run(`Restore a value of ${name}`, (caller) => putKey(caller, name, seen, value, keptTtl(seen)));
  };
  const pages = (
    <>
      {newest && <Button onClick={() => setNewest(undefined)}>Newest</Button>}
      {data?.more && (
        <Button data-repeats onClick={() => setNewest(data.versions.at(-1)!.revision - 1)}>
          Older
        </Button>
      )}
    </>
  );
  return (
    <Card title="History" actions={pages}>
      <Problem error={error} />
      <ActionNotes action={action} shownError={error} />
      <Table
        rows={data?.versions}
        idOf={({ revision }) => revision}
        empty={`The history has no ${newest ? "older " : ""}version of this key.`}
        columns={{
          Revision: ({ revision }) => revision,
          Time: timeOf,
          ...(data?.versions.some(({ user }) => user) && { User: ({ user }: Change) => user }),
          Value: (change) =>
            change.type === "put" ? (
              <ListedValue>
                <code>{previewOf(change)}</code>
              </ListedValue>
            ) : (
              <Badge tone="bad">deleted</Badge>
            ),
          Actions: (change) =>
            change.type === "put" && (
              <Button
                class="quiet"
                aria-label={`Show revision ${change.revision}`}
                onClick={() => show({ change, value: bytesIn(change, "value")!, seen: current })}
              >
                Show
              </Button>
            ),
        }}
      />
      {shown && (
        <Dialog title={`Revision ${shown.change.revision}`} close={() => show(undefined)}>
          <RevisionView name={name} revision={shown.change.revision} value={shown.value} />
          {mayEdit && <LifetimeNote old={shown.change} present={shown.seen} />}
          <div class="buttons">
            <Button onClick={() => show(undefined)}>Close</Button>
            {mayEdit && (
              <Button writes class="primary" onClick={() => restore(shown.value, shown.seen)}>
                Restore this value
              </Button>
            )}
          </div>
        </Dialog>
      )}
    </Card>
  );
}

/** A restore brings back only the value. The key keeps the lifetime that it has now. */
function LifetimeNote({ old, present }: { old: Change; present: Version | null }) {
  const lifetimeOf = ({ lease, expires }: Pick<Version | Change, "lease" | "expires">) =>
    [lease && "lease", expires && "TTL"].filter(Boolean).join(" and ");
  const [before, now] = [lifetimeOf(old), present && lifetimeOf(present)];
  if (now) return <p class="note plain">If you restore this value, the key keeps its present {now}.</p>;
  return before ? (
    <p class="note warn">This version had a {before}. If you restore its value, the key never expires.</p>
  ) : null;
}

async function changesOf(
  name: string,
  revision: number,
  value: Bytes,
  showsSecrets: boolean,
): Promise<{ title: string; lines?: string[] }> {
  try {
    const before = await getKey(name, revision - 1);
    if (before === null) return { title: "This revision has created the key" };
    const lines = changedLines(before.value, value, showsSecrets);
    if (lines === undefined) return { title: `Too large to compare with revision ${before.modified}` };
    if (lines.length === 0) return { title: `The same value as at revision ${before.modified}` };
    return { title: `Changes since revision ${before.modified}`, lines };
  } catch (error) {
    if (hasStatus(error, 410)) return { title: "The history has no earlier value to compare with" };
    throw error;
  }
}

interface RevisionProps {
  readonly name: string;
  readonly revision: number;
  readonly value: Bytes;
}

/** Shows one version of a key, and how it differs from the one before. */
export function RevisionView(props: RevisionProps) {
  const [showsSecrets, revealed] = useState(false);
  return (
    <>
      <Changes key={showsSecrets} {...props} showsSecrets={showsSecrets} />
      <ValueView name={props.name} value={props.value} revealed={revealed} />
    </>
  );
}

function Changes({ name, revision, value, showsSecrets }: RevisionProps & { showsSecrets: boolean }) {
  const { data, error } = useLoad(() => changesOf(name, revision, value, showsSecrets), []);
  if (data === undefined) return <Problem error={error} />;
  return (
    <div>
      <h3>{data.title}</h3>
      {data.lines && <DiffView lines={data.lines} />}
    </div>
  );
}
