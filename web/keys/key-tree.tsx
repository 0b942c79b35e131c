import { useLayoutEffect, useState } from "preact/hooks";
import {
  covers,
  idOf,
  nameOf,
  onlyKeyOf,
  queryOf,
  rangeOf,
  type Scope,
  scopeOfKey,
} from "../access/scope.ts";
import { useRights } from "../access/use-rights.ts";
import { hexKey } from "../api.ts";
import { keyIn, withVisibleEnds } from "../byte-text.ts";
import { Button } from "../parts/controls.tsx";
import { emptyKey, Problem } from "../parts/layout.tsx";
import { useLoad } from "../parts/use-load.ts";
import { foldersOf, lastFolderOf, separators } from "../separators.ts";
import { countOf, type Listing, pagesOf } from "./listing.ts";

interface TreeProps {
  readonly scope: Scope;
  readonly selected: string | undefined;
  /** The folder that the page shows. */
  readonly folder: Scope | undefined;
  readonly linkOf: (key: string) => string;
  readonly showFolder: (folder: Scope) => void;
  /** The error that an outer folder already shows. */
  readonly outerError?: Error | undefined;
}

const entriesPerPage = 100;
/** The most lists that one link loads at the same time. */
const earlyListsMax = 6;

/** Returns what the list of `prefix` shows of a key or a folder. The key that is the folder itself keeps its last part. */
const labelOf = (name: string, prefix: string) =>
  withVisibleEnds(name.slice(lastFolderOf(prefix.slice(0, name.length - 1)).length));

/** Returns the folder directly below `prefix` that contains `key`, or an empty list. It ignores a very deep key. */
function folderToward(key: string | undefined, prefix: string): string[] {
  const folders = key?.startsWith(prefix) ? foldersOf(key) : [];
  return folders.length < earlyListsMax
    ? folders.filter(({ length }) => length > prefix.length).slice(0, 1)
    : [];
}

/** Whether the scope contains the key or the folder that the page shows. */
function isShownIn({ scope, selected, folder }: TreeProps): boolean {
  const shown = selected === undefined ? folder : scopeOfKey(selected);
  return shown !== undefined && covers(rangeOf(scope), rangeOf(shown));
}

async function list(scope: Scope, pageCount: number): Promise<Listing[]> {
  const pages: Listing[] = [];
  for await (const page of pagesOf({
    ...queryOf(scope),
    separators: hexKey(separators),
    keys: 1,
    limit: entriesPerPage,
  }))
    if (pages.push(page) === pageCount) break;
  return pages;
}

/** The tree begins at the prefix if the user may read all its keys, and otherwise at what the user's roles allow. */
export function KeyTree({ prefix, ...props }: Omit<TreeProps, "scope"> & { readonly prefix: string }) {
  const rights = useRights();
  if (rights.mayRead({ prefix })) return <Entries {...props} scope={{ prefix }} />;
  const scopes = rights.readableWithin(prefix);
  if (scopes.length === 0)
    return <p class="empty">{prefix ? "You may read no key with this prefix." : "You may read no keys."}</p>;
  const rootOf = (scope: Scope) => {
    const key = onlyKeyOf(scope);
    return key === undefined ? (
      <Folder
        key={idOf(scope)}
        {...props}
        scope={scope}
        label={nameOf(scope)}
        beginsOpen={scopes.length === 1}
      />
    ) : (
      <KeyEntry key={idOf(scope)} {...props} name={key} label={key} />
    );
  };
  return <ul>{scopes.map(rootOf)}</ul>;
}

function KeyEntry({
  name,
  label,
  selected,
  linkOf,
}: Pick<TreeProps, "selected" | "linkOf"> & { name: string; label: string }) {
  return (
    <li>
      <a href={linkOf(name)} aria-current={name === selected}>
        {label || emptyKey}
      </a>
    </li>
  );
}

/** Lists the keys and folders directly below a prefix. A folder loads its keys only when it is open. */
function Entries(props: TreeProps) {
  const { scope, selected, linkOf, outerError } = props;
  const { prefix } = scope;
  const rights = useRights();
  const [pageCount, setPageCount] = useState(1);
  const { data: pages, error } = useLoad(() => list(scope, pageCount), [pageCount], "change");
  const hasMore = pages?.at(-1)?.nextQuery !== undefined;
  const shown = isShownIn(props) ? (selected ?? props.folder?.prefix) : undefined;
  const { data: isShownStored } = useLoad(
    async () =>
      hasMore && shown !== undefined && (selected === undefined || (await countOf(scopeOfKey(selected))) > 0),
    [hasMore, shown],
    "change",
  );
  // An error keeps the entries, and with them the focus and the open folders.
  if (error && !pages?.[0]?.records.length && !pages?.[0]?.folders?.length) return <Problem error={error} />;
  const folderOf = (name: string) => (
    <Folder
      key={`folder ${name}`}
      {...props}
      outerError={error ?? outerError}
      scope={rights.mayRead({ prefix: name }) ? { prefix: name } : { ...scope, prefix: name }}
      label={labelOf(name, prefix)}
    />
  );
  const keyOf = (key: string) => (
    <KeyEntry key={`key ${key}`} name={key} label={labelOf(key, prefix)} {...{ selected, linkOf }} />
  );
  // Until the list arrives, show the folder of the selected key. That folder then loads its own list at the same time.
  const entries =
    pages === undefined
      ? folderToward(shown, prefix).map(folderOf)
      : pages.flatMap(({ folders = [], records }) => [
          ...folders.map((folder) => folderOf(keyIn(folder))),
          ...records.map((record) => keyOf(keyIn(record))),
        ]);
  // The way to the open key or folder is in the tree, also if it lies beyond the loaded pages.
  if (isShownStored && shown?.startsWith(prefix)) {
    const next = foldersOf(shown).find(({ length }) => length > prefix.length);
    const entry = next === undefined ? selected !== undefined && keyOf(selected) : folderOf(next);
    if (entry && !entries.some(({ key }) => key === entry.key)) entries.push(entry);
  }
  if (pages && entries.length === 0)
    return <p class="empty">{prefix ? "No key starts with this prefix." : "There are no keys yet."}</p>;
  return (
    <ul>
      {entries}
      {error && error.message !== outerError?.message && (
        <li>
          <Problem error={error} />
        </li>
      )}
      {hasMore && (
        <li>
          <Button data-repeats class="quiet" onClick={() => setPageCount(pageCount + 1)}>
            Show more
          </Button>
        </li>
      )}
    </ul>
  );
}

function Folder({
  label,
  beginsOpen,
  ...props
}: TreeProps & { readonly label: string; readonly beginsOpen?: boolean }) {
  const { scope, selected, folder, showFolder } = props;
  const folderId = folder && idOf(folder);
  const isCurrent = folderId === idOf(scope);
  const [isOpen, setOpen] = useState(() => beginsOpen === true || isShownIn(props));
  useLayoutEffect(() => {
    if (isShownIn(props)) setOpen(true);
  }, [selected, folderId]);
  // The first click shows a folder, and the second one closes it. `moveInTree` only opens and closes.
  const clicked = ({ isTrusted }: MouseEvent) => {
    if (isTrusted && !isCurrent) showFolder(scope);
    else setOpen(!isOpen);
  };
  return (
    <li>
      <Button aria-expanded={isOpen} aria-current={isCurrent} onClick={clicked}>
        {label}
      </Button>
      {isOpen && <Entries {...props} />}
    </li>
  );
}

/** Moves the focus with the arrow keys between the search field and the entries. Left and right close and open folders. */
export function moveInTree(event: KeyboardEvent): void {
  const from = event.target as HTMLElement;
  // The shortcut deletes the shown key, which would surprise a user whose focus is on another entry.
  if (event.key === "Delete" && from.getAttribute("aria-current") !== "true") event.stopPropagation();
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  const isSideways = /^Arrow(Left|Right)$/.test(event.key) && !(from instanceof HTMLInputElement);
  if (event.altKey || event.metaKey || (step === undefined && !isSideways)) return;
  event.preventDefault();
  const entries = [...(event.currentTarget as HTMLElement).querySelectorAll<HTMLElement>("input, a, button")];
  const isLeft = event.key === "ArrowLeft";
  if (step !== undefined) entries[entries.indexOf(from) + step]?.focus();
  else if (from.getAttribute("aria-expanded") === `${isLeft}`) from.click();
  else if (isLeft) from.closest("ul")?.closest("li")?.querySelector("button")?.focus();
}
