import type { CallOptions } from "../../client/call-options.ts";
import type { RolePermission } from "../../client/kv-client.ts";
import { hasCode } from "../../client/kv-error.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { askForHint } from "../ask-for-hint.ts";
import type { Client, Context, Settings } from "../context.ts";
import { pastedWords } from "../output/pasted-words.ts";

const linesMax = 20;

/** Throws `error` again. If it is a missing permission, its message then names the keys that the user may read. */
export async function failWithReadableKeys(
  context: Context,
  settings: Settings,
  client: Client,
  error: unknown,
): Promise<never> {
  if (!hasCode(error, "ErrPermission")) throw error;
  const permissions = await askForHint(settings, (options) => ownPermissions(client, options));
  if (permissions === undefined) throw error;
  const readable = permissions.filter(({ access }) => access !== "write");
  const lines = [...new Set(readable.map((each) => `\n  ${pastedWords(context, settings, partsOf(each))}`))];
  const more =
    lines.length > linesMax ? `\n  and ${lines.length - linesMax} more; see "kvraft help user show"` : "";
  (error as Error).message +=
    lines.length === 0
      ? "\nThis user may read no keys. An administrator can grant a role that does."
      : `\nThis user may read:${lines.slice(0, linesMax).join("")}${more}`;
  throw error;
}

/** Asks only for what every user may see, so the servers refuse nothing and audit nothing. */
async function ownPermissions(client: Client, options: CallOptions): Promise<RolePermission[] | undefined> {
  const { user } = await client.auth.status(options);
  const own = user === undefined ? undefined : await client.users.show(user, options);
  if (own === undefined) return undefined;
  const roles = await Promise.all(own.roles.map((name) => client.roles.show(name, options)));
  return roles.flatMap((role) => role?.permissions ?? []);
}

/** Ranges have the flags of `list` and `watch`. */
function partsOf(permission: RolePermission): (string | Bytes)[] {
  if ("key" in permission) return ["the key", permission.key];
  if ("prefix" in permission) return ["--prefix", permission.prefix];
  const { start, end } = permission;
  return ["--start", start, ...(end === undefined ? [] : ["--end", end])];
}
