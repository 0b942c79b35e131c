import { emptyKey } from "../parts/layout.tsx";
import { linkTo } from "../parts/route.ts";
import { idOf, nameOf, type Scope } from "./scope.ts";

interface LinksProps {
  readonly label: string;
  readonly page: string;
  readonly scopes: readonly Scope[];
  readonly current: Scope | undefined;
}

/** Offers the scopes that a user who may not read all keys can open on a page. */
export function ScopeLinks({ label, page, scopes, current }: LinksProps) {
  if (scopes.length === 0) return null;
  return (
    <div class="scopes">
      <small>{label}</small>
      {scopes.map((each) => (
        <a
          key={idOf(each)}
          class="code"
          href={linkTo(page, { ...each })}
          aria-current={current !== undefined && nameOf(current) === nameOf(each)}
        >
          {nameOf(each) || emptyKey}
        </a>
      ))}
    </div>
  );
}
