import { useLayoutEffect, useState } from "preact/hooks";
import { isPrefix, nameOf, phraseOf, queryOf, type Scope } from "../access/scope.ts";
import { useRights } from "../access/use-rights.ts";
import { hexKey } from "../api.ts";
import { keyIn, previewOf, withVisibleEnds } from "../byte-text.ts";
import { Button } from "../parts/controls.tsx";
import { type FetchFile, startDownload } from "../parts/downloads.tsx";
import { ListedValue } from "../parts/hidden-values.tsx";
import { emptyKey, Problem, Table } from "../parts/layout.tsx";
import { useLoad } from "../parts/use-load.ts";
import { keysText } from "../quantities.ts";
import { lastFolderOf } from "../separators.ts";
import { ChangesButton } from "./folder-changes.tsx";
import { DeletionButton } from "./folder-deletion.tsx";
import { RollbackButton } from "./folder-rollback.tsx";
import { countOf, type Listing, pagesOf, rowsMax } from "./listing.ts";
import { readKeys } from "./local-copy.tsx";

const keysPerPage = 50;

/** Fetches the lines that `kvraft export` would write. */
function exportOf(scope: Scope): FetchFile {
  return async (signal, report) => {
    const parts: Blob[] = [];
    let keys = 0;
    for await (const { records } of pagesOf({ ...queryOf(scope), limit: rowsMax })) {
      signal.throwIfAborted();
      parts.push(new Blob(records.map((record) => `${JSON.stringify(record)}\n`)));
      keys += records.length;
      report(`${keysText(keys)} so far`);
    }
    const words = nameOf(scope).match(/[\p{L}\p{N}]+/gu) ?? ["keys"];
    return { name: `${words.join("-").slice(0, 100)}.jsonl`, content: new Blob(parts) };
  };
}

/** Shows all keys of a scope that the user may read, also those of deeper folders. */
export function FolderDetails({ scope, linkOf }: { scope: Scope; linkOf: (key: string) => string }) {
  const { prefix } = scope;
  const rights = useRights();
  const mayEditAll = isPrefix(scope) && rights.mayEdit(scope);
  /** The last key of each earlier page. */
  const [passed, setPassed] = useState<readonly string[]>([]);
  const after = passed.length === 0 ? undefined : hexKey(passed.at(-1)!);
  const page = useLoad(
    async () => ({
      ...(await readKeys<Listing>("kv", { ...queryOf(scope), after, limit: keysPerPage })),
      after,
    }),
    [after],
    "change",
  );
  // Another writer can delete all keys of the last page. The page before it then becomes the last.
  const isPastEnd = page.data?.after !== undefined && page.data.records.length === 0;
  useLayoutEffect(() => {
    if (isPastEnd && page.data?.after === after) setPassed(passed.slice(0, -1));
  }, [page.data]);
  // A count reads the whole range, which is too much for each letter of a search.
  const isFolder = prefix !== "" && lastFolderOf(prefix) === prefix;
  const total = useLoad(async () => (isFolder ? countOf(scope) : undefined), [], "change");
  const records = isPastEnd ? undefined : page.data?.records;
  const hasKeys = records !== undefined && records.length > 0;
  const noKeys = mayEditAll
    ? "Add a key with New key, or many with kvraft import."
    : "There are no such keys.";
  // The search may list other keys, which contain the text.
  const emptyText = prefix && isPrefix(scope) ? `No key starts with ${withVisibleEnds(prefix)}.` : noKeys;
  return (
    <section class="card folder" aria-label="Selected prefix">
      <div class="head">
        <h2>
          {isPrefix(scope) && !isFolder && (prefix ? "Keys that start with " : "All keys")}
          <code>{withVisibleEnds(nameOf(scope))}</code>
        </h2>
        {total.data !== undefined && <small>{keysText(total.data)}</small>}
        {hasKeys && (
          <Button onClick={() => startDownload(`Export ${phraseOf(scope)}`, exportOf(scope))}>Export</Button>
        )}
        <ChangesButton scope={scope} />
        {prefix !== "" && mayEditAll && (
          <>
            <RollbackButton prefix={prefix} />
            <DeletionButton prefix={prefix} hasKeys={hasKeys} deleted={() => setPassed([])} />
          </>
        )}
      </div>
      <Problem error={page.error ?? total.error} />
      <Table
        rows={records}
        idOf={keyIn}
        empty={emptyText}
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
          <Button data-repeats disabled={after === undefined} onClick={() => setPassed(passed.slice(0, -1))}>
            Previous
          </Button>
          <Button
            data-repeats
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
