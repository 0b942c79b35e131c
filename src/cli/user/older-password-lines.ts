import type { AskedMember, PasswordUse } from "../../api/calls/users.ts";
import type { OlderPassword } from "../../client/users/older-password.ts";
import { plural, roundedAge } from "../../lib/text.ts";
import { printableQuote } from "../../rpc/printable.ts";

const shownHostsMax = 10;

/** Whether every member was asked, none has seen a use, and there is no other site. */
export function isUnused({ members, otherSites }: OlderPassword): boolean {
  return otherSites.length === 0 && members.every((member) => "uses" in member && member.uses.length === 0);
}

/** Returns the text about the older password, for `user show` and `user rotate --finish`. */
export function olderPasswordText({ members, otherSites }: OlderPassword, nowMs: number): string {
  const lines = [
    ...members.flatMap((member) =>
      linesOf(member, nowMs).map((line) => `${member.name || member.address}: ${line}`),
    ),
    ...otherSites.map(
      ({ role, address }) => `the ${role} at ${address}: not asked; run "kvraft user show" there`,
    ),
  ];
  return `older password\n${lines.map((line) => `  ${printableQuote(line)}\n`).join("")}`;
}

function linesOf(member: AskedMember, nowMs: number): string[] {
  if ("error" in member) return [`not asked, because ${member.error}`];
  const { uses, sinceMs } = member;
  if (uses.length === 0) return [`no use since its start, ${timeText(sinceMs, nowMs)}`];
  const lines = uses.slice(0, shownHostsMax).map((use) => useText(use, nowMs));
  return uses.length > shownHostsMax
    ? [...lines, "further hosts are in the output of user show -o json"]
    : lines;
}

function useText({ host, connections, lastUsedMs }: PasswordUse, nowMs: number): string {
  return connections > 0
    ? `in use by ${host} (${plural(connections, "connection")})`
    : `last used by ${host}, ${timeText(lastUsedMs, nowMs)}`;
}

function timeText(atMs: number, nowMs: number): string {
  return `${roundedAge(Math.max(0, nowMs - atMs))} ago (${new Date(atMs).toISOString().slice(0, 19)}Z)`;
}
