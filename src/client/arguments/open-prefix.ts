import { warn } from "../../env/warn.ts";
import type { GivenBytes } from "./given-bytes.ts";
import { shown } from "./given-options.ts";

const warned = new Set<string>();
/** A program may make a namespace for each of its many tenants. */
const warningsMax = 10;

/** Warns once about the prefix of a collection or a namespace that is the beginning of other names. */
export function checkPrefix(prefix: GivenBytes): void {
  if (typeof prefix !== "string" || !/[\p{L}\p{M}\p{N}]$/u.test(prefix.slice(-2))) return;
  if (warned.has(prefix) || warned.size === warningsMax) return;
  warned.add(prefix);
  warn(
    "KVRAFT_PREFIX_WITHOUT_SEPARATOR",
    `The prefix ${shown(prefix)} of a collection or a namespace ends in a letter or a digit, so its scans, caches and ` +
      `deleteRange also cover keys such as ${shown(`${prefix}2/a`)}; ` +
      `for new data, use a prefix such as ${shown(`${prefix}/`)}`,
  );
}
