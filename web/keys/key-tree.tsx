import { useLayoutEffect, useState } from "preact/hooks";
import { hasStatus, hexKey, read } from "../api.ts";
import { keyIn } from "../byte-text.ts";
import { Button } from "../parts/controls.tsx";
import { emptyKey, Problem } from "../parts/layout.tsx";
import { useLoad } from "../parts/use-load.ts";

interface Listing {
  readonly records: readonly object[];
  readonly folders?: readonly object[];
  /** The address of the next page. */
  readonly next?: string;
}

interface TreeProps {
  readonly prefix: string;
  readonly selected: string | undefined;
  readonly linkOf: (key: string) => string;
}

const entriesPerPage = 100;
/** The most lists that one link loads at the same time. */
const earlyListsMax = 6;

/** Returns the part of a key behind its last folder. A slash at the end belongs to this part. */
const lastPartOf = (key: string) => key.slice(key.slice(0, -1).lastIndexOf("/") + 1);

/** Returns the folder directly below `prefix` that contains `key`, or an empty list. It ignores a very deep key. */
function folderToward(key: string | undefined, prefix: string): string[] {
  if (!key?.startsWith(prefix) || key.split("/").length > earlyListsMax) return [];
  const slash = key.indexOf("/", prefix.length);
  return slash < 0 ? [] : [key.slice(0, slash + 1)];
}

async function list(prefix: string, pageCount: number): Promise<Listing[]> {
  const query = {
    encoding: "hex",
    prefix: hexKey(prefix),
    separator: hexKey("/"),
    keys: 1,
    limit: entriesPerPage,
  };
  const pages = [await read<Listing>("kv", query)];
  for (let next = pages[0]!.next; next !== undefined && pages.length < pageCount; next = pages.at(-1)!.next)
    pages.push(await read<Listing>(`kv${next.slice(next.indexOf("?"))}`));
  return pages;
}

/** Lists the keys and folders directly below a prefix. A folder loads its keys only when it is open. */
export function KeyTree(props: TreeProps) {
  const { prefix, selected, linkOf } = props;
  const [pageCount, setPageCount] = useState(1);
  const { data: pages, error } = useLoad(() => list(prefix, pageCount), [pageCount]);
  if (hasStatus(error, 403))
    return <p class="empty">You may not read all of these keys. Enter a prefix that your roles allow.</p>;
  if (error) return <Problem error={error} />;
  const folderOf = (name: string) => <Folder key={`folder ${name}`} {...props} prefix={name} />;
  // Until the list arrives, show the folder of the selected key. That folder then loads its own list at the same time.
  const entries =
    pages === undefined
      ? folderToward(selected, prefix).map(folderOf)
      : pages.flatMap(({ folders = [], records }) => [
          ...folders.map((folder) => folderOf(keyIn(folder))),
          ...records
            .map((record) => keyIn(record))
            .map((key) => (
              <li key={`key ${key}`}>
                <a href={linkOf(key)} aria-current={key === selected}>
                  {lastPartOf(key) || emptyKey}
                </a>
              </li>
            )),
        ]);
  if (pages && entries.length === 0)
    return <p class="empty">{prefix ? "No key starts with this prefix." : "There are no keys yet."}</p>;
  return (
    <ul>
      {entries}
      {pages?.at(-1)?.next && (
        <li>
          <Button class="quiet" onClick={() => setPageCount(pageCount + 1)}>
            Show more
          </Button>
        </li>
      )}
    </ul>
  );
}

function Folder(props: TreeProps) {
  const { prefix, selected } = props;
  const [isOpen, setOpen] = useState(selected?.startsWith(prefix) === true);
  useLayoutEffect(() => {
    if (selected?.startsWith(prefix)) setOpen(true);
  }, [selected, prefix]);
  return (
    <li>
      <Button aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        {lastPartOf(prefix)}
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
