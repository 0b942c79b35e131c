import { fromUtf8Strict } from "../../lib/bytes.ts";
import { type GivenKey, givenPrefixOf } from "./array-key.ts";
import type { GivenBytes } from "./given-bytes.ts";
import { shown } from "./given-options.ts";
import { keyOf } from "./given-range.ts";
import { checkOptions, optionsOf } from "./unknown-options.ts";

export interface PrefixOptions {
  /** Allows a prefix that ends in a letter or a digit. Then `tenant1` also covers the keys of `tenant10`. */
  readonly openPrefix?: boolean | undefined;
}

/** Throws TypeError if the prefix of a collection, a namespace or a Level database is the beginning of other names. */
export function checkPrefix(prefix: GivenBytes, options: PrefixOptions | undefined): void {
  checkOptions("use the prefix", options, optionsOf.prefix);
  const text = typeof prefix === "string" ? prefix : textOf(prefix);
  if (options?.openPrefix === true || text === undefined || !/[\p{L}\p{M}\p{N}]$/u.test(text.slice(-2)))
    return;
  throw new TypeError(
    `Cannot use the prefix ${shown(text)}: it ends in a letter or a digit, so it also covers keys such as ` +
      `${shown(`${text}0/a`)}; for new data, use ${shown(`${text}/`)}, or give {openPrefix: true} to keep this prefix`,
  );
}

/** Like `checkPrefix`, for the prefix of a namespace, which may be an array. */
export function checkedPrefix(given: GivenKey, options: PrefixOptions): GivenBytes {
  const prefix = givenPrefixOf(given);
  checkPrefix(prefix, options);
  return prefix;
}

/** Binary prefixes have a fixed length, and need no separator. */
function textOf(prefix: GivenBytes): string | undefined {
  const text = fromUtf8Strict(keyOf(prefix));
  return text === undefined || /\p{Cc}/u.test(text) ? undefined : text;
}
