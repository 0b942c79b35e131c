/** Parses and formats permissions. `role show` prints them in the syntax of `role grant`, so that users can copy them. */

import type { Role, RolePermission } from "../../client/kv-client.ts";
import { type Bytes, compareBytes, emptyBytes, fromUtf8 } from "../../lib/bytes.ts";
import { roleJson } from "../../protocols/json/records.ts";
import { accesses } from "../../wire/users/user-change.ts";
import { usageError } from "../args.ts";
import type { Call, Flag, Settings, Syntax } from "../context.ts";
import { allFlag, bytesFlag, prefixFlag } from "../kv/range-flags.ts";
import { decodeArgument, encodeText, jsonLine } from "../output/output.ts";
import { isShownAsText, quoteWord } from "../output/quoting.ts";

export const permissionFlags = [
  prefixFlag,
  { name: "range", summary: "followed by START END: the keys from START up to but not including END" },
  { name: "start", value: "KEY", summary: "this key and all keys after it", takesBytes: true },
  { name: "end", value: "KEY", summary: "all keys before this key", takesBytes: true },
  allFlag,
] as const satisfies readonly Flag[];

/** Parses the arguments after the role name, such as `read --prefix P`. Throws a UsageError if they are invalid. */
export function permissionArgument(
  call: Call<"prefix" | "range" | "start" | "end" | "all">,
  command: Syntax,
): RolePermission {
  const [, word = "", ...rest] = call.positionals;
  const access = accesses.find((each) => each === word);
  if (access === undefined)
    throw usageError(`The access is ${JSON.stringify(word)}, must be read, write or readwrite`, command);
  const { flags, settings } = call;
  const keysWanted = flags.has("range") ? 2 : 1 - flags.size;
  if (flags.size > 1 || rest.length !== keysWanted)
    throw usageError(
      `${command.name} needs exactly one of: KEY, --prefix P, --range START END, --start KEY, --end KEY, --all`,
      command,
    );
  const given = flags.has("end")
    ? [emptyBytes, bytesFlag(call, "end")!]
    : rest.map((text) => decodeArgument(text, settings.encoding, "key"));
  const [key, end] = given;
  if (key === undefined) {
    const prefix = flags.has("all") ? emptyBytes : bytesFlag(call, "prefix");
    return prefix === undefined ? { access, start: bytesFlag(call, "start")! } : { access, prefix };
  }
  if (end === undefined) return { access, key };
  if (compareBytes(key, end) < 0) return { access, start: key, end };
  if (flags.has("end")) throw usageError("--end is empty, so no key is before it; give a key", command);
  const [from, to] = rest.map((text) => JSON.stringify(text));
  throw usageError(`The range from ${from} to ${to} has no keys; wanted a START before the END`, command);
}

export function coversAllKeys(permission: RolePermission): boolean {
  if ("key" in permission) return false;
  if ("prefix" in permission) return permission.prefix.length === 0;
  return permission.start.length === 0 && permission.end === undefined;
}

export function permissionLines({ permissions }: Role, { encoding }: Settings): string[] {
  const word = (key: Bytes) =>
    encoding === "bytes" || key.length === 0 ? wordToCopy(key) : encodeText(key, encoding);
  const words = (...keys: Bytes[]) => {
    const hasDash = encoding === "bytes" && keys.some((key) => key[0] === 0x2d);
    return (hasDash ? "-- " : "") + keys.map(word).join(" ");
  };
  const keysOf = (permission: RolePermission) => {
    if (coversAllKeys(permission)) return "--all";
    if ("key" in permission) return words(permission.key);
    if ("prefix" in permission) return `--prefix ${word(permission.prefix)}`;
    const { start, end } = permission;
    if (end === undefined) return `--start ${word(start)}`;
    return start.length === 0 ? `--end ${word(end)}` : `--range ${words(start, end)}`;
  };
  return permissions.map((permission) => `${permission.access} ${keysOf(permission)}\n`);
}

/** Quotes a key for the prompt. Printable text gets quotes that mean the same to a shell, if there are such quotes. */
function wordToCopy(key: Bytes): string {
  const text = fromUtf8(key);
  const isSpecial = /[$`!*?[\]{}()<>|&;~]/.test(text);
  return isSpecial && isShownAsText(key) && !/'|\\$/.test(text) ? `'${text}'` : quoteWord(key);
}

export function roleJsonLine(role: Role, { encoding }: Settings): string {
  return jsonLine(roleJson(role, encoding));
}
