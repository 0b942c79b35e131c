import { useState } from "preact/hooks";
import { Button, PrefixSearch } from "../parts/controls.tsx";
import { PageHead } from "../parts/layout.tsx";
import { linkTo } from "../parts/route.ts";
import { reloadAll } from "../parts/use-load.ts";
import { FolderDetails } from "./folder-details.tsx";
import { KeyDetails } from "./key-details.tsx";
import { KeyEditor } from "./key-editor.tsx";
import { KeyMatches } from "./key-matches.tsx";
import { KeyTree, moveInTree } from "./key-tree.tsx";
import { LocalCopyNote } from "./local-copy.tsx";

export function KeysPage({ query }: { query: URLSearchParams }) {
  const prefix = query.get("prefix") ?? "";
  const selected = query.get("key") ?? undefined;
  const folder = selected === undefined ? (query.get("folder") ?? undefined) : undefined;
  const [isAdding, setAdding] = useState(false);
  const linkOf = (key: string | undefined, start = prefix) =>
    linkTo("keys", { prefix: start || undefined, key });
  const showFolder = (folder: string) =>
    location.assign(linkTo("keys", { prefix: prefix || undefined, folder }));
  const added = (key?: string) => {
    setAdding(false);
    if (key !== undefined) location.assign(linkOf(key));
  };
  return (
    <>
      <PageHead title="Keys">
        <Button shortcut="r" onClick={reloadAll}>
          Reload
        </Button>
        <Button writes shortcut="n" class="primary" onClick={() => setAdding(true)}>
          New key
        </Button>
      </PageHead>
      <LocalCopyNote />
      <div class="browser">
        <section class="card tree" aria-label="Tree of keys" onKeyDown={moveInTree}>
          <PrefixSearch
            label="Search"
            placeholder="Start or part of a key…"
            prefix={prefix}
            change={(text) => location.replace(linkOf(selected, text))}
          />
          <div key={prefix} class="entries">
            <KeyTree {...{ prefix, selected, folder, linkOf, showFolder }} />
            {prefix && <KeyMatches part={prefix} selected={selected} linkOf={linkOf} />}
          </div>
        </section>
        {selected === undefined ? (
          <FolderDetails key={`folder ${folder ?? prefix}`} prefix={folder ?? prefix} linkOf={linkOf} />
        ) : (
          <KeyDetails key={`key ${selected}`} name={selected} />
        )}
      </div>
      {isAdding && <KeyEditor name={folder ?? prefix} version={null} close={added} />}
    </>
  );
}
