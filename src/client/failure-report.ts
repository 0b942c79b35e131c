import { formatAddress } from "../lib/address.ts";
import type { ClientEnd } from "../rpc/client-end.ts";
import type { Failure } from "./call-reply.ts";

/** The last failure at each server. */
export type FailureByEnd = ReadonlyMap<ClientEnd, Pick<Failure, "code" | "text">>;

/**
 * Describes the failures of all `members`, in their order. The failure of the last attempt alone would name a random server.
 * Example: "no majority: 1 of 3 answered: a:1: ...; Cannot reach b:1, c:1: ...". Returns undefined unless several
 * members have failed.
 */
export function reportFailures(members: readonly ClientEnd[], failures: FailureByEnd): string | undefined {
  const asked = members.filter((end) => failures.has(end));
  if (asked.length < 2) return undefined;
  // Servers with the same failure share one sentence. `place` stands for their addresses.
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
