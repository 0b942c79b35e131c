import { formatAddress } from "../../address/address.ts";
import type { Failure } from "../../api/call-reply.ts";
import type { ClientEnd } from "../../rpc/client-end.ts";

/** Maps each server's connection to the most recent failure of a request on it. */
export type FailureByEnd = ReadonlyMap<ClientEnd, Pick<Failure, "code" | "text">>;

/**
 * Builds one error text that says why the request failed at each of the `members`. Returns undefined if fewer than two have
 * failed. Example: "no majority: 1 of 3 answered: db1:5001: ...; Cannot reach db2:5001, db3:5001: ...".
 */
export function reportFailures(members: readonly ClientEnd[], failures: FailureByEnd): string | undefined {
  const asked = members.filter((end) => failures.has(end));
  if (asked.length < 2) return undefined;
  // Group the servers by error text. To make the texts comparable, replace each address with the placeholder `place`.
  const place = "\0";
  const namesByText = new Map<string, string[]>();
  for (const end of asked) {
    const [name, { code, text }] = [formatAddress(end.address), failures.get(end)!];
    const isNamed = code === "Unreachable" && text.includes(name);
    const common = isNamed ? text.replace(name, place) : `${place}: ${text}`;
    namesByText.set(common, [...(namesByText.get(common) ?? []), name]);
  }
  const details = [...namesByText].map(([text, names]) => text.replace(place, names.join(", ")));
  const silent = asked.filter((end) => failures.get(end)!.code === "Unreachable").length;
  const answered = asked.length - silent;
  const verdict = answered > 0 && 2 * silent >= members.length ? "no majority: " : "";
  const unasked = asked.length < members.length ? ` (${members.length - asked.length} not asked)` : "";
  return `${verdict}${answered} of ${members.length} answered${unasked}: ${details.join("; ")}`;
}
