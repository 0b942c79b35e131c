/** Finds the grants that succeed, but probably do less than the administrator means. */
import { rangeOf } from "../../client/arguments/given-range.ts";
import type { RolePermission } from "../../client/kv-client.ts";
import { type Bytes, concatBytes, toHex } from "../../lib/bytes.ts";
import { defaultKeySeparators } from "../../lib/key-separators.ts";
import { askForHint } from "../ask-for-hint.ts";
import type { Client, Context, Settings } from "../context.ts";
import { tellWarning } from "../output/messages.ts";
import { pastedWords } from "../output/pasted-words.ts";

const star = "*".charCodeAt(0);

/** Call this after `role` has got the permission `granted`. */
export async function warnOfGrant(
  context: Context,
  settings: Settings,
  client: Client,
  role: string,
  granted: RolePermission,
): Promise<void> {
  const narrow = narrowKeysWarning(granted, (...parts) => pastedWords(context, settings, parts));
  if (narrow !== undefined) tellWarning(context, narrow);
  if (granted.access !== "read") return;
  const stored = await askForHint(settings, (options) => client.roles.show(role, options));
  const bounds = boundsOf(granted);
  if (stored?.permissions.some((each) => each.access === "readwrite" && boundsOf(each) === bounds))
    tellWarning(
      context,
      "the role may still write these keys, because a grant only adds; " +
        'to make them read-only, repeat the command with "revoke" for "grant" and "write" for "read"',
    );
}

function narrowKeysWarning(
  granted: RolePermission,
  words: (...parts: (string | Bytes)[]) => string,
): string | undefined {
  const given = "key" in granted ? granted.key : "prefix" in granted ? granted.prefix : undefined;
  if (given === undefined) return undefined;
  const covered = `the grant covers only the ${words("key" in granted ? "key" : "prefix", given)}`;
  if (given.at(-1) === star) {
    const stem = given.subarray(0, given.findLastIndex((byte) => byte !== star) + 1);
    return `${covered}, because * is no wildcard; to cover all keys that begin alike, grant ${words("--prefix", stem)}`;
  }
  if ("key" in granted && defaultKeySeparators.includes(String.fromCharCode(given.at(-1) ?? 0)))
    return `${covered} itself; for the keys below it, grant ${words("--prefix", given)}`;
  return given.includes(star)
    ? `${covered}, because * is no wildcard; grant each prefix by itself`
    : undefined;
}

/** The servers keep one permission for each range, however that range was written. */
function boundsOf(permission: RolePermission): string {
  const { start, end } =
    "key" in permission
      ? { start: permission.key, end: concatBytes([permission.key, Uint8Array.of(0)]) }
      : rangeOf(permission);
  return `${toHex(start)}-${end === undefined ? "" : toHex(end)}`;
}
