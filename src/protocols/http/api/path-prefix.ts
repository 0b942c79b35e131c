import { badRequest, quoted } from "../../http1/http-error.ts";
import type { ApiCall } from "./route.ts";

/** Returns the path that a proxy has removed from the start of the request's path, such as "/kvraft", or "". */
export function pathPrefixOf({ headers }: ApiCall): string {
  const text = headers.get("x-forwarded-prefix") ?? "";
  // Each proxy of a chain adds its own prefix.
  const prefixes = text.split(",").map((each) => each.trim().replace(/\/$/, ""));
  // Two slashes or a backslash at the start would name another host.
  if (text.length <= 1024 && prefixes.every((each) => /^(\/[\w.~%!$&'()*+;=:@-]+)*$/.test(each)))
    return prefixes.join("");
  throw badRequest(`X-Forwarded-Prefix is ${quoted(text)}, must be a path such as /kvraft`);
}
