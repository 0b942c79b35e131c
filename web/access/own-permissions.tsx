import { ChangesButton } from "../keys/folder-changes.tsx";
import { Card, KeyLink, Table } from "../parts/layout.tsx";
import { linkTo } from "../parts/route.ts";
import type { Grant } from "./rights.ts";
import { idOf, isPrefix, nameOf, onlyKeyOf } from "./scope.ts";
import { useRights } from "./use-rights.ts";

export function OwnPermissions() {
  const rights = useRights();
  const idOfGrant = ({ access, scope }: Grant): string => access + idOf(scope);
  // Two roles can have the same permission.
  const grants = [...new Map(rights.grants.map((grant) => [idOfGrant(grant), grant])).values()];
  const keysOf = ({ scope }: Grant) => {
    const [key, name] = [onlyKeyOf(scope), nameOf(scope) || "all keys"];
    if (!rights.mayRead(scope)) return <code>{name}</code>;
    if (key !== undefined) return <KeyLink name={key} />;
    return (
      <a class="code" href={linkTo("keys", { folder: scope.prefix, start: scope.start, end: scope.end })}>
        {name}
      </a>
    );
  };
  return (
    <Card title="Your permissions">
      <Table
        rows={grants}
        idOf={idOfGrant}
        empty="Your roles allow no keys. Ask an administrator for a permission."
        columns={{
          Keys: keysOf,
          Scope: ({ scope }) =>
            isPrefix(scope) ? "prefix" : onlyKeyOf(scope) === undefined ? "range" : "key",
          Access: ({ access }) => access,
          Actions: ({ scope }) => rights.mayRead(scope) && <ChangesButton class="quiet" scope={scope} />,
        }}
      />
      {grants.some(({ scope }) => !rights.mayRead(scope)) && (
        <small>The console changes only keys that you may also read. Write the others with kvraft put.</small>
      )}
    </Card>
  );
}
