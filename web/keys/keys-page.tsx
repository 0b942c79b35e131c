import { OwnPermissions } from "../access/own-permissions.tsx";
import { covers, idOf, onlyKeyOf, rangeOf, type Scope, scopeInAddress, scopeOfKey } from "../access/scope.ts";
import { useRights } from "../access/use-rights.ts";
import { escaped, unescaped } from "../byte-text.ts";
import { Button, PrefixSearch } from "../parts/controls.tsx";
import { HideValuesSwitch } from "../parts/hidden-values.tsx";
import { PageHead } from "../parts/layout.tsx";
import { linkTo } from "../parts/route.ts";
import { reloadAll } from "../parts/use-load.ts";
import { lastFolderOf } from "../separators.ts";
import { FolderDetails } from "./folder-details.tsx";
import { KeyDetails } from "./key-details.tsx";
import { beginEdit } from "./key-editor.tsx";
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
  const rights = useRights();
  const root = rights
    .readableWithin(prefix)
    .find((scope) => selected !== undefined && covers(rangeOf(scope), rangeOf(scopeOfKey(selected))));
  const near = rights.newKeyNear(root ?? folder ?? { prefix });
  // The end of a search is only a part of some name.
  const searchedFolder = lastFolderOf(prefix);
  const newKey = near === prefix && rights.mayEdit({ prefix: searchedFolder }) ? searchedFolder : near;
  const linkOf = (key: string | undefined, start = search) =>
    linkTo("keys", { prefix: start || undefined, key });
  const showFolder = ({ prefix: folder, start, end }: Scope) =>
    location.assign(linkTo("keys", { prefix: search || undefined, folder, start, end }));
  return (
    <>
      <PageHead title="Keys">
        <HideValuesSwitch />
        <Button shortcut="r" onClick={reloadAll}>
          Reload
        </Button>
        {newKey !== undefined && (
          <Button writes shortcut="n" class="primary" onClick={() => beginEdit(newKey, null)}>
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
          <KeyDetails key={`key ${selected}`} name={selected} />
        )}
      </div>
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
