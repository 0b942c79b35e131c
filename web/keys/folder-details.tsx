import { useState } from "preact/hooks";
import { isPrefix, nameOf, queryOf, type Scope } from "../access/scope.ts";
import { useRights } from "../access/use-rights.ts";
import { hexKey, request } from "../api.ts";
import { keyIn, previewOf, withVisibleEnds } from "../byte-text.ts";
import { Button, ChangeButton, useAction } from "../parts/controls.tsx";
import { download } from "../parts/download.ts";
import { ListedValue } from "../parts/hidden-values.tsx";
import { emptyKey, Problem, Table } from "../parts/layout.tsx";
import { useLoad } from "../parts/use-load.ts";
import { keysText } from "../quantities.ts";
import { lastFolderOf } from "../separators.ts";
import { ChangesButton } from "./folder-changes.tsx";
import { RollbackButton } from "./folder-rollback.tsx";
import { type Listing, pagesOf, rowsMax } from "./listing.ts";
import { readKeys } from "./local-copy.tsx";

const keysPerPage = 50;

/** Saves the lines that `kvraft export` would write. The file appears only when all of it has arrived. */
async function exportKeys(scope: Scope): Promise<void> {
  const parts: Blob[] = [];
  for await (const { records } of pagesOf({ ...queryOf(scope), limit: rowsMax }))
    parts.push(new Blob(records.map((record) => `${JSON.stringify(record)}\n`)));
  const words = nameOf(scope).match(/[\p{L}\p{N}]+/gu) ?? ["keys"];
  download(`${words.join("-").slice(0, 100)}.jsonl`, new Blob(parts));
}

const countOf = async (scope: Scope) =>
  (await readKeys<{ count: number }>("kv", { ...queryOf(scope), count: 1 })).count;

/** Shows all keys of a scope that the user may read, also those of deeper folders. */
export function FolderDetails({ scope, linkOf }: { scope: Scope; linkOf: (key: string) => string }) {
  const { prefix } = scope;
  const rights = useRights();
  const mayEditAll = isPrefix(scope) && rights.mayEdit(scope);
  /** The last key of each earlier page. */
  const [passed, setPassed] = useState<readonly string[]>([]);
  const after = passed.length === 0 ? undefined : hexKey(passed.at(-1)!);
  const page = useLoad(
    () => readKeys<Listing>("kv", { ...queryOf(scope), after, limit: keysPerPage }),
    [after],
    "change",
  );
  // A count reads the whole range, which is too much for each letter of a search.
  const isFolder = prefix !== "" && lastFolderOf(prefix) === prefix;
  const total = useLoad(async () => (isFolder ? countOf(scope) : undefined), [], "change");
  const exporting = useAction();
  const records = page.data?.records;
  const hasKeys = records !== undefined && records.length > 0;
  return (
    <section class="card folder" aria-label="Selected prefix">
      <div class="head">
        <h2>
          {isPrefix(scope) && !isFolder && (prefix ? "Keys that start with " : "All keys")}
          <code>{withVisibleEnds(nameOf(scope))}</code>
        </h2>
        {total.data !== undefined && <small>{keysText(total.data)}</small>}
        {hasKeys && (
          <Button aria-busy={exporting.isBusy} onClick={() => exporting.run(() => exportKeys(scope))}>
            {exporting.isBusy ? "Exporting…" : "Export"}
          </Button>
        )}
        <ChangesButton scope={scope} />
        {isFolder && mayEditAll && <RollbackButton prefix={prefix} />}
        {hasKeys && prefix !== "" && mayEditAll && (
          <ChangeButton
            class="danger"
            label="Delete"
            title={`Delete all keys that start with ${withVisibleEnds(prefix)}`}
            submit={() =>
              request("DELETE", "kv", { query: queryOf(scope), signal: null }).then(() => setPassed([]))
            }
          >
            <DeletionWarning prefix={prefix} />
          </ChangeButton>
        )}
      </div>
      <Problem error={page.error ?? total.error ?? exporting.error} />
      <Table
        rows={records}
        idOf={keyIn}
        empty={
          prefix || !mayEditAll
            ? "There are no such keys."
            : "Add a key with New key, or many with kvraft import."
        }
        columns={{
          Key: (record) => (
            <a class="code" href={linkOf(keyIn(record))}>
              {withVisibleEnds(keyIn(record).slice(lastFolderOf(prefix).length)) || keyIn(record) || emptyKey}
            </a>
          ),
          Value: (record) => (
            <ListedValue>
              <code>{previewOf(record)}</code>
            </ListedValue>
          ),
        }}
      />
      {(after !== undefined || page.data?.nextQuery) && (
        <div class="buttons">
          <Button disabled={after === undefined} onClick={() => setPassed(passed.slice(0, -1))}>
            Previous
          </Button>
          <Button
            disabled={!page.data?.nextQuery}
            onClick={() => setPassed([...new Set([...passed, keyIn(records!.at(-1)!)])])}
          >
            Next
          </Button>
        </div>
      )}
    </section>
  );
}

/** Counts again, because the folder may have been on the screen for hours. */
function DeletionWarning({ prefix }: { prefix: string }) {
  const { data: total } = useLoad(() => countOf({ prefix }), []);
  return (
    <p>
      This deletes <b>{total === undefined ? "the keys" : keysText(total)}</b>, including those below longer
      prefixes. Roll back undoes it, as long as the history has the deletion.
    </p>
  );
}
