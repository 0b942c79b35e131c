/** Finds the grants that succeed, but probably do less than the administrator means. */

import { rangeOf } from "../../client/arguments/given-range.ts";
import type { RolePermission } from "../../client/kv-client.ts";
import { KeySet } from "../../kv/users/key-set.ts";
import { type Bytes, toUtf8 } from "../../lib/bytes.ts";
import { defaultKeySeparators } from "../../lib/key-separators.ts";
import { shellWord } from "../../lib/text.ts";
import { isInRange, type KeyRange, rangeOfKey } from "../../wire/key-range.ts";
import { askForHint } from "../ask-for-hint.ts";
import type { Client, Context, Settings } from "../context.ts";
import { tellWarning } from "../output/messages.ts";
import { pastedWords } from "../output/pasted-words.ts";
import { quoteWord } from "../output/quoting.ts";
import { coversAllKeys } from "./permission-words.ts";

const star = "*".charCodeAt(0);
/** A key that begins with a dash would be taken for a flag. */
const dash = "-".charCodeAt(0);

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
  const range = keysOf(granted);
  const writable = (stored?.permissions ?? []).filter(
    (each) => each.access !== "read" && overlaps(keysOf(each), range),
  );
  // A role that reads many keys and writes a few of them is usual, and gets no warning.
  if (!writable.some((each) => contains(keysOf(each), range))) return;
  const regrant = writable.every((each) => contains(range, keysOf(each)))
    ? ""
    : "; then grant write again for the other keys that need it";
  tellWarning(
    context,
    "the role may still write these keys, because a grant only adds; to make them read-only, run: " +
      `${writable.map((each) => revokeCommand(context, settings, role, each)).join("; ")}${regrant}`,
  );
}

/** A revocation must name the bounds of a stored permission, and cannot take away a part of it. */
function revokeCommand(
  context: Context,
  settings: Settings,
  role: string,
  permission: RolePermission,
): string {
  const parts = argumentsOf(permission);
  const hasDash = parts.some((part) => typeof part !== "string" && part[0] === dash);
  const keys = pastedWords(context, hasDash ? { ...settings, encoding: "hex" } : settings, parts);
  return context.prompt === undefined
    ? `kvraft role revoke ${shellWord(role)} write ${keys}`
    : `role revoke ${quoteWord(toUtf8(role))} write ${keys}`;
}

function argumentsOf(permission: RolePermission): (string | Bytes)[] {
  if (coversAllKeys(permission)) return ["--all"];
  if ("key" in permission) return [permission.key];
  if ("prefix" in permission) return ["--prefix", permission.prefix];
  const { start, end } = permission;
  return end === undefined ? ["--start", start] : ["--range", start, end];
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
    const wider = words(...argumentsOf({ access: granted.access, prefix: stem }));
    return `${covered}, because * is no wildcard; to cover all keys that begin alike, grant ${wider}`;
  }
  if ("key" in granted && defaultKeySeparators.includes(String.fromCharCode(given.at(-1) ?? 0)))
    return `${covered} itself; for the keys below it, grant ${words("--prefix", given)}`;
  return given.includes(star)
    ? `${covered}, because * is no wildcard; grant each prefix by itself`
    : undefined;
}

function keysOf(permission: RolePermission): KeyRange {
  return "key" in permission ? rangeOfKey(permission.key) : rangeOf(permission);
}

function overlaps(a: KeyRange, b: KeyRange): boolean {
  return isInRange(a, b.start) || isInRange(b, a.start);
}

function contains(outer: KeyRange, inner: KeyRange): boolean {
  return new KeySet([outer]).covers(inner);
}
