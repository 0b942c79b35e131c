import { useState } from "preact/hooks";
import { OwnPermissions } from "../access/own-permissions.tsx";
import { covers, idOf, onlyKeyOf, rangeOf, type Scope, scopeInAddress, scopeOfKey } from "../access/scope.ts";
import { useRights } from "../access/use-rights.ts";
import { escaped, unescaped } from "../byte-text.ts";
import { Button, PrefixSearch } from "../parts/controls.tsx";
import { HideValuesSwitch } from "../parts/hidden-values.tsx";
import { PageHead } from "../parts/layout.tsx";
import { linkTo, useWindowEvent } from "../parts/route.ts";
import { reloadAll } from "../parts/use-load.ts";
import { FolderDetails } from "./folder-details.tsx";
import { type Edit, keepEdit, keptEdit } from "./kept-edit.ts";
import { KeyDetails } from "./key-details.tsx";
import { editOf, KeyEditor } from "./key-editor.tsx";
import { KeyMatches } from "./key-matches.tsx";
import { KeyTree, moveInTree } from "./key-tree.tsx";
import { LocalCopyNote } from "./local-copy.tsx";

/** A user can type the same bytes in several ways, such as with a space or with `\x20`. The lists use only one. */
const canonical = (typed: string): string => escaped(unescaped(typed));

export function KeysPage({ query }: { query: URLSearchParams }) {
  const [search, key] = [query.get("prefix") ?? "", query.get("key")];
  const prefix = canonical(search);
  const selected = key === null ? undefined : canonical(key);
  const folder = selected === undefined ? scopeInAddress(query, "folder") : undefined;
  // The editor belongs to the page, so that it stays open when the user loses the permission to read the key.
  const [edit, setEdit] = useState<Edit | undefined>(keptEdit);
  const rights = useRights();
  const root = rights
    .readableWithin(prefix)
    .find((scope) => selected !== undefined && covers(rangeOf(scope), rangeOf(scopeOfKey(selected))));
  const newKey = rights.newKeyNear(root ?? folder ?? { prefix });
  const linkOf = (key: string | undefined, start = search) =>
    linkTo("keys", { prefix: start || undefined, key });
  const showFolder = ({ prefix: folder, start, end }: Scope) =>
    location.assign(linkTo("keys", { prefix: search || undefined, folder, start, end }));
  const closeEditor = (savedKey?: string) => {
    keepEdit(undefined);
    setEdit(undefined);
    if (savedKey !== undefined && edit?.version === null) location.assign(linkOf(savedKey));
  };
  // Back abandons an edit, which would otherwise stay open over another key. A new key stays as long as this page does.
  useWindowEvent("popstate", () => {
    if (edit?.version !== null || !location.hash.startsWith(linkTo("keys"))) closeEditor();
  });
  return (
    <>
      <PageHead title="Keys">
        <HideValuesSwitch />
        <Button shortcut="r" onClick={reloadAll}>
          Reload
        </Button>
        {newKey !== undefined && (
          <Button writes shortcut="n" class="primary" onClick={() => setEdit(editOf(newKey, null))}>
            New key
          </Button>
        )}
      </PageHead>
      <LocalCopyNote />
      <div class="browser">
        <section class="card tree" aria-label="Tree of keys" onKeyDown={moveInTree}>
          <PrefixSearch
            label="Search"
            placeholder="Start or part of a key…"
            prefix={search}
            change={(text) => location.replace(linkOf(selected, text))}
          />
          <div key={search} class="entries">
            <KeyTree {...{ prefix, selected, folder, linkOf, showFolder }} />
            {prefix && <KeyMatches part={search} selected={selected} linkOf={linkOf} />}
          </div>
        </section>
        {selected === undefined ? (
          <Overview asked={folder ?? { prefix }} linkOf={linkOf} />
        ) : (
          <KeyDetails
            key={`key ${selected}`}
            name={selected}
            edit={(version) => setEdit(editOf(selected, version))}
          />
        )}
      </div>
      {edit && <KeyEditor begun={edit} close={closeEditor} />}
    </>
  );
}

/** Lists the keys that the user has asked for, or the one part of them that the user may read. */
function Overview({ asked, linkOf }: { asked: Scope; linkOf: (key: string) => string }) {
  const rights = useRights();
  const [scope, ...others] = rights.mayRead(asked) ? [asked] : rights.readableWithin(asked.prefix);
  if (scope === undefined || others.length > 0 || onlyKeyOf(scope) !== undefined) return <OwnPermissions />;
  return <FolderDetails key={idOf(scope)} scope={scope} linkOf={linkOf} />;
}
