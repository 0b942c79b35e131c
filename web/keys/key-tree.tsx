import { useLayoutEffect, useState } from "preact/hooks";
import { hasStatus, hexKey } from "../api.ts";
import { keyIn } from "../byte-text.ts";
import { Button } from "../parts/controls.tsx";
import { emptyKey, Problem } from "../parts/layout.tsx";
import { useLoad } from "../parts/use-load.ts";
import { foldersOf, lastFolderOf, separators } from "../separators.ts";
import { type Listing, pagesOf, queryOf } from "./listing.ts";

interface TreeProps {
  readonly prefix: string;
  readonly selected: string | undefined;
  /** The folder that the page shows. */
  readonly folder: string | undefined;
  readonly linkOf: (key: string) => string;
  readonly showFolder: (folder: string) => void;
  /** The error that an outer folder already shows. */
  readonly outerError?: Error | undefined;
}

const entriesPerPage = 100;
/** The most lists that one link loads at the same time. */
const earlyListsMax = 6;

/** Returns what the list of `prefix` shows of a key or a folder. The key that is the folder itself keeps its last part. */
const labelOf = (name: string, prefix: string) =>
  name.slice(lastFolderOf(prefix.slice(0, name.length - 1)).length);

/** Returns the folder directly below `prefix` that contains `key`, or an empty list. It ignores a very deep key. */
function folderToward(key: string | undefined, prefix: string): string[] {
  const folders = key?.startsWith(prefix) ? foldersOf(key) : [];
  return folders.length < earlyListsMax
    ? folders.filter(({ length }) => length > prefix.length).slice(0, 1)
    : [];
}

async function list(prefix: string, pageCount: number): Promise<Listing[]> {
  const pages: Listing[] = [];
  for await (const page of pagesOf({
    ...queryOf(prefix),
    separators: hexKey(separators),
    keys: 1,
    limit: entriesPerPage,
  }))
    if (pages.push(page) === pageCount) break;
  return pages;
}

/** Lists the keys and folders directly below a prefix. A folder loads its keys only when it is open. */
export function KeyTree(props: TreeProps) {
  const { prefix, selected, linkOf, outerError } = props;
  const [pageCount, setPageCount] = useState(1);
  const { data: pages, error } = useLoad(() => list(prefix, pageCount), [pageCount], "change");
  if (hasStatus(error, 403))
    return <p class="empty">You may not read all of these keys. Enter a prefix that your roles allow.</p>;
  // An error keeps the entries, and with them the focus and the open folders.
  if (error && !pages?.[0]?.records.length && !pages?.[0]?.folders?.length) return <Problem error={error} />;
  const folderOf = (name: string) => (
    <Folder
      key={`folder ${name}`}
      {...props}
      outerError={error ?? outerError}
      prefix={name}
      label={labelOf(name, prefix)}
    />
  );
  // Until the list arrives, show the folder of the selected key. That folder then loads its own list at the same time.
  const entries =
    pages === undefined
      ? folderToward(selected ?? props.folder, prefix).map(folderOf)
      : pages.flatMap(({ folders = [], records }) => [
          ...folders.map((folder) => folderOf(keyIn(folder))),
          ...records
            .map((record) => keyIn(record))
            .map((key) => (
              <li key={`key ${key}`}>
                <a href={linkOf(key)} aria-current={key === selected}>
                  {labelOf(key, prefix) || emptyKey}
                </a>
              </li>
            )),
        ]);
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
      {pages?.at(-1)?.nextQuery && (
        <li>
          <Button class="quiet" onClick={() => setPageCount(pageCount + 1)}>
            Show more
          </Button>
        </li>
      )}
    </ul>
  );
}

function Folder({ label, ...props }: TreeProps & { readonly label: string }) {
  const { prefix, selected, folder, showFolder } = props;
  const shown = selected ?? folder;
  const [isOpen, setOpen] = useState(shown?.startsWith(prefix) === true);
  useLayoutEffect(() => {
    if (shown?.startsWith(prefix)) setOpen(true);
  }, [shown, prefix]);
  // The first click shows a folder, and the second one closes it. `moveInTree` only opens and closes.
  const clicked = ({ isTrusted }: MouseEvent) => {
    if (isTrusted && folder !== prefix) showFolder(prefix);
    else setOpen(!isOpen);
  };
  return (
    <li>
      <Button aria-expanded={isOpen} aria-current={folder === prefix} onClick={clicked}>
        {label}
      </Button>
      {isOpen && <KeyTree {...props} />}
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
