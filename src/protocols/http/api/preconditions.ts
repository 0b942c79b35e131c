/** The headers If-Match and If-None-Match (RFC 9110, section 13). Nothing here has a date of its last change. */
import { badRequest, HttpError, quoted } from "../../http1/http-error.ts";
import type { ApiCall, Route } from "./route.ts";

/** The revisions that a header names, in rising order. `*` matches any revision of an existing key. */
export type Tags = "*" | readonly number[];

/** The maximum number of revisions in one header. In a write, each becomes a condition or a transaction. */
const tagsMax = 16;

/** One member of a list of ETags: "7", W/"7", 7 (a shell has stripped the quotes), or nothing. */
const listMember = /(?:(?:W\/)?(?:"([!#-~\x80-\xff]*)"|(\d+))[ \t]*)?(?:,[ \t,]*|$)/y;

/**
 * Parses one of the two headers. An ETag that kvraft never gives is valid, and matches nothing. W/"7" counts as "7" in
 * If-Match, too: a compressing proxy adds the W/, and the revision still names the exact value.
 */
export function tagsOf(headers: ApiCall["headers"], name: "If-Match" | "If-None-Match"): Tags | undefined {
  const text = headers.get(name.toLowerCase());
  if (text === undefined || text === "*") return text;
  const malformed = () => badRequest(`${name} is ${quoted(text)}, must be * or an ETag such as "7"`);
  // An empty header is mostly an unset variable of a script.
  if (!/[^ \t,]/.test(text)) throw malformed();
  const revisions = new Set<number>();
  for (listMember.lastIndex = 0; listMember.lastIndex < text.length;) {
    const match = listMember.exec(text);
    if (match === null) throw malformed();
    const tag = match[1] ?? match[2] ?? "";
    if (/^[1-9]\d{0,14}$/.test(tag)) revisions.add(Number(tag));
    if (revisions.size > tagsMax) throw badRequest(`${name} has more than ${tagsMax} revisions`);
  }
  return [...revisions].sort((a, b) => a - b);
}

/** Only keys have ETags. Throws if a request to another route has a condition, which must not be ignored. */
export function checkNoCondition(route: Route, headers: ApiCall["headers"]): void {
  if (route.headers?.includes("If-Match")) return;
  const [match, noneMatch] = [tagsOf(headers, "If-Match"), tagsOf(headers, "If-None-Match")];
  const advice = "only the path of a key takes conditions; leave the header out";
  if (match !== undefined && match !== "*")
    throw new HttpError(412, "ConditionFalse", `If-Match is false, because this path has no ETag: ${advice}`);
  if (route.method !== "GET" && (match === "*" || noneMatch === "*"))
    throw badRequest(`found * in If-Match or If-None-Match, but ${advice}`);
}
