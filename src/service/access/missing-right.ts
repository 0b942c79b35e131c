import { isPermitted, type Request, type Rights } from "../../kv/users/permissions.ts";
import { type Bytes, equalBytes, fromUtf8Strict, toHex } from "../../lib/bytes.ts";
import { startOfBytes } from "../../lib/text.ts";
import { type KeyRange, rangeOfPrefix } from "../../wire/key-range.ts";

/** A "permission denied" message shows at most this many bytes of a key, so that the message fits into the error reply. */
const shownBytesMax = 100;

/** For a denied request, names the first permission that the user lacks. Example: `permission to write the key "a"`. */
export function missingRight(request: Request, rights: Rights): string {
  let missing = "";
  const lacks = (text: string) => {
    missing = text;
    return false;
  };
  isPermitted(request, {
    is: (rank) => rights.is(rank) || lacks(rank === "server" ? "the rights of a server" : `the role ${rank}`),
    mayUse: (use, keys) => rights.mayUse(use, keys) || lacks(`permission to ${use} ${describeKeys(keys)}`),
    mayUseLease: (use, lease) =>
      rights.mayUseLease(use, lease) || lacks(`permission to ${use} all keys of the lease ${lease}`),
  });
  return missing;
}

/** Describes a key or a range for a message. Keys longer than `bytesMax` are truncated. */
export function describeKeys(keys: Bytes | KeyRange, bytesMax = shownBytesMax): string {
  const show = (key: Bytes) => {
    const part = startOfBytes(key, bytesMax);
    const text = fromUtf8Strict(part);
    return `${text === undefined ? `0x${toHex(part)}` : JSON.stringify(text)}${key.length > bytesMax ? "..." : ""}`;
  };
  if (keys instanceof Uint8Array) return `the key ${show(keys)}`;
  const { start, end } = keys;
  if (end === undefined) return start.length === 0 ? "all keys" : `the keys from ${show(start)} on`;
  if (end.at(-1) === 0 && equalBytes(start, end.subarray(0, -1))) return `the key ${show(start)}`;
  const after = rangeOfPrefix(new Uint8Array(start)).end;
  if (after !== undefined && equalBytes(after, end)) return `the keys with the prefix ${show(start)}`;
  return `the keys from ${show(start)} to before ${show(end)}`;
}
