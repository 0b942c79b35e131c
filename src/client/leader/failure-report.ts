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
  const details = joinFailures(
    asked.map((end) => {
      const [name, { code, text }] = [formatAddress(end.address), failures.get(end)!];
      return { name, text: code === "Unreachable" && text.includes(name) ? text : `${name}: ${text}` };
    }),
  );
  const silent = asked.filter((end) => failures.get(end)!.code === "Unreachable").length;
  const answered = asked.length - silent;
  const verdict = answered > 0 && 2 * silent >= members.length ? "no majority: " : "";
  const unasked = asked.length < members.length ? ` (${members.length - asked.length} not asked)` : "";
  return `${verdict}${answered} of ${members.length} answered${unasked}: ${details}`;
}

/** Joins the error texts of several servers. Texts that differ only in the server's name become one, with all names. */
export function joinFailures(failures: readonly { readonly name: string; readonly text: string }[]): string {
  const placeholder = "\0";
  const namesByText = new Map<string, string[]>();
  for (const { name, text } of failures) {
    const common = text.replace(name, placeholder);
    namesByText.set(common, [...(namesByText.get(common) ?? []), name]);
  }
  return [...namesByText].map(([text, names]) => text.replace(placeholder, names.join(", "))).join("; ");
}
