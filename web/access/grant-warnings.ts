/** The advice of `kvraft role grant` (src/cli/role/grant-warnings.ts), in the words of the console. */
import { bytesIn, keyIn } from "../byte-text.ts";
import type { Permission } from "./rights.ts";
import {
  allKeys,
  covers,
  type HexRange,
  hasKeys,
  intersection,
  onlyKeyOf,
  rangeOf,
  scopeOfPermission,
} from "./scope.ts";

const keysOf = (permission: Permission): HexRange => rangeOf(scopeOfPermission(permission));

export const isOfAllKeys = (permission: Permission): boolean => covers(keysOf(permission), rangeOf(allKeys));

export function describePermission(permission: Permission): string {
  const { access } = permission;
  if (isOfAllKeys(permission)) return `${access} all keys`;
  const quoted = (field: string) => `"${keyIn(permission, field)}"`;
  for (const field of ["key", "prefix"])
    if (bytesIn(permission, field)) return `${access} ${field} ${quoted(field)}`;
  return `${access} from ${quoted("start")}${keyIn(permission, "end") && ` to ${quoted("end")}`}`;
}

/** `present` are the permissions that the role has before the grant. */
export function grantWarningsOf(granted: Permission, present: readonly Permission[]): string[] {
  return [
    wideKeysWarning(granted) ?? narrowKeysWarning(granted) ?? openPrefixWarning(granted),
    granted.access === "read" && writeWarning(keysOf(granted), present),
  ].filter((warning) => typeof warning === "string");
}

function wideKeysWarning(granted: Permission): string | undefined {
  if (isOfAllKeys(granted)) return "This grant covers all keys of the cluster.";
  const { start, end } = scopeOfPermission(granted);
  if (start === undefined || bytesIn(granted, "key")) return undefined;
  if (end === undefined)
    return `This range has no end, so it covers all keys that sort from "${start}" on. For the keys that begin with it, grant it as a prefix.`;
  return start === ""
    ? `This range has no start, so it covers all keys that sort before "${end}".`
    : undefined;
}

function narrowKeysWarning(granted: Permission): string | undefined {
  const scope = scopeOfPermission(granted);
  const key = onlyKeyOf(scope);
  const given = key ?? scope.prefix;
  const covered = `This grant covers only the ${key === undefined ? "prefix" : "key"} "${given}"`;
  if (given.endsWith("*"))
    return `${covered}, because * is no wildcard. To cover all keys that begin alike, grant the prefix "${given.replace(/\*+$/, "")}".`;
  if (key !== undefined && /[/:]$/.test(key))
    return `${covered} itself. For the keys below it, grant it as a prefix.`;
  return given.includes("*")
    ? `${covered}, because * is no wildcard. Grant each prefix by itself.`
    : undefined;
}

function openPrefixWarning(granted: Permission): string | undefined {
  const prefix = keyIn(granted, "prefix");
  if (!/[\p{L}\p{N}]$/u.test(prefix) || /\\x\w\w$/.test(prefix)) return undefined;
  return `The prefix "${prefix}" does not end with a separator, so it also covers keys such as "${prefix}2". For only the keys below it, add the separator, as in "${prefix}/".`;
}

function writeWarning(range: HexRange, present: readonly Permission[]): string | undefined {
  const writable = present.filter(
    (each) => each.access !== "read" && hasKeys(intersection(keysOf(each), range)),
  );
  // A role that reads many keys and writes a few of them is usual, and gets no warning.
  if (!writable.some((each) => covers(keysOf(each), range))) return undefined;
  const regrant = writable.every((each) => covers(range, keysOf(each)))
    ? ""
    : " Then grant write again for the other keys that need it.";
  const revoked = writable.map(describePermission).join(" and ");
  return `The role may still write these keys, because a grant only adds. To make them read-only, revoke ${revoked}.${regrant}`;
}
