import { withoutControls } from "../../lib/text.ts";
import type { UserRow } from "../../wire/users/user-rows.ts";
import type { Context } from "../context.ts";

const namesMax = 100;

/** Says who can use a cluster that is restored with these rows, because a restore also takes back changes of security. */
export function tellRestoredAccess({ stderr }: Context, rows: readonly UserRow[]): void {
  const isEnabled = rows.some((row) => row.kind === "meta" && row.isEnabled);
  const names = rows.flatMap((row) => (row.kind === "user" ? JSON.stringify(row.name) : [])).sort();
  const more = names.length > namesMax ? `, and ${names.length - namesMax} more` : "";
  const users =
    names.length === 0
      ? "it has no users"
      : `its users, with the passwords and roles of that time: ${names.slice(0, namesMax).join(", ")}${more}`;
  const state = isEnabled
    ? "enabled in this backup"
    : "disabled in this backup, so every client may do everything unless the server is secure";
  stderr.write(withoutControls(`authentication is ${state}; ${users}\n`));
}
