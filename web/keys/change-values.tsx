/** Adds to a revision of the list of changes what only the history of its keys knows: values and leases. */
import { keyIn, previewOf } from "../byte-text.ts";
import { ListedValue } from "../parts/hidden-values.tsx";
import { type Change, historyOf } from "./key-history.tsx";

export interface Changes extends Omit<Change, "type"> {
  readonly counts: Record<"put" | "delete" | "expired", number>;
  /** The first keys. */
  readonly keys: readonly { readonly type: string }[];
}

export interface ShownChanges extends Changes {
  /** The start of the first key's value before and after the revision. */
  readonly before: string | undefined;
  readonly after: string | undefined;
  /** False if each key has expired or has a lease, as that of a lock has. An undo leaves such keys alone. */
  readonly canUndo: boolean;
}

/** Returns the key's versions after and before the revision. One is undefined if the key was missing, or is compacted. */
async function versionsAround(key: object, revision: number): Promise<(Change | undefined)[]> {
  // A row without its values is still of use.
  const { versions } = await historyOf(keyIn(key), 2, revision).catch(() => ({ versions: [] }));
  return versions.map((version) => (version.type === "put" ? version : undefined));
}

export async function withValues(changes: Changes): Promise<ShownChanges> {
  const { keys, counts, revision } = changes;
  const first = await versionsAround(keys[0]!, revision);
  let canUndo = keys.length < counts.put + counts.delete;
  for (const [at, key] of keys.entries()) {
    if (canUndo || key.type === "expired") continue;
    const versions = at === 0 ? first : await versionsAround(key, revision);
    canUndo = versions.every((version) => version?.lease === undefined);
  }
  const [after, before] = first.map((version) => version && previewOf(version));
  return { ...changes, before, after, canUndo };
}

export function valuesOf({ before, after }: ShownChanges) {
  return (
    <>
      {after !== undefined && (
        <ListedValue>
          <code title={after}>{after || '""'}</code>
        </ListedValue>
      )}
      {before !== undefined && (
        <small>
          was{" "}
          <ListedValue>
            <code title={before}>{before || '""'}</code>
          </ListedValue>
        </small>
      )}
    </>
  );
}
