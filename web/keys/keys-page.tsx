import { useState } from "preact/hooks";
import { Button, PrefixSearch } from "../parts/controls.tsx";
import { PageHead } from "../parts/layout.tsx";
import { linkTo } from "../parts/route.ts";
import { reloadAll } from "../parts/use-load.ts";
import { KeyDetails } from "./key-details.tsx";
import { KeyEditor } from "./key-editor.tsx";
import { KeyTree, moveInTree } from "./key-tree.tsx";

export function KeysPage({ prefix, selected }: { prefix: string; selected: string | undefined }) {
  const [isAdding, setAdding] = useState(false);
  const linkOf = (key: string | undefined, start = prefix) =>
    linkTo("keys", { prefix: start || undefined, key });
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
      <div class="browser">
        <section class="card tree" aria-label="Tree of keys" onKeyDown={moveInTree}>
          <PrefixSearch prefix={prefix} change={(text) => location.replace(linkOf(selected, text))} />
          <KeyTree key={prefix} prefix={prefix} selected={selected} linkOf={linkOf} />
        </section>
        {selected === undefined ? (
          <div class="card">
            <p class="empty">
              Choose a key to see its value and its history.
              <br />
              Press <kbd>/</kbd> to search, and <kbd>?</kbd> for all shortcuts.
            </p>
          </div>
        ) : (
          <KeyDetails key={selected} name={selected} />
        )}
      </div>
      {isAdding && <KeyEditor name={prefix} version={null} close={added} />}
    </>
  );
}
