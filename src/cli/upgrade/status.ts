import { endsRollback, type UpgradeMember, type UpgradeStatus } from "../../api/upgrade.ts";
import { roundedAge } from "../../lib/text.ts";
import type { Command } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { type Column, narrowTable } from "../output/narrow-table.ts";
import { jsonLine } from "../output/output.ts";
import { withBriefClient } from "../with-client.ts";

export const upgradeStatusCommand: Command = {
  name: "upgrade status",
  summary: "Show each member's version, and whether a rollback is possible",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [],
  details: [
    "The cluster's feature level decides which releases can be members. Until an upgrade is finalized, the level stays,",
    "and any member can be restarted with the previous binary. The command shows until when that is possible, which",
    "settings the previous release refuses, and what waits for the new level. LEVEL is the highest that a member supports.",
    "",
    "With -o json, state is current (nothing to finalize), mixed, waiting or unknown.",
    "",
    "Exit status:",
    "  0  all members have answered",
    "  1  a member does not answer, or there is no leader",
    "  3  no member answers",
  ].join("\n"),
  examples: ["kvraft upgrade status", "kvraft upgrade status -o json"],
  run: (context, { settings }) =>
    withBriefClient(context, settings, async (client) => {
      const status = await client.upgradeStatus();
      context.stdout.write(settings.format === "json" ? jsonLine(status) : upgradeText(status, Date.now()));
      return status.state === "unknown" ? exitStatus.negative : exitStatus.done;
    }),
};

const columns: readonly Column<UpgradeMember>[] = [
  { title: "ADDRESS", isLong: true, cell: ({ address }) => address },
  { title: "NAME", isOptional: true, isLong: true, cell: ({ name }) => name },
  { title: "VERSION", cell: ({ version = "unreachable" }) => version },
  { title: "LEVEL", cell: ({ supportedLevel }) => supportedLevel },
];

function upgradeText(status: UpgradeStatus, nowMs: number): string {
  const { level, pending, members, rollbackTo } = status;
  const settings = members.flatMap(({ address, newSettings, missingSettings = [] }) => [
    ...newSettings.map(
      (name) =>
        `${address}: remove the setting ${name} before a rollback to ${rollbackTo}` +
        // A release ignores a variable that it does not know, but 0.17.0 knows this one, and refuses its value.
        (name === "protocols" ? ", also as a variable" : "; a variable may stay"),
    ),
    ...missingSettings.map(
      (name) => `${address}: add the setting ${name} before a rollback to ${rollbackTo}`,
    ),
  ]);
  return narrowTable(
    columns,
    members,
    [
      `feature level: ${level}; ${progressOf(status)}`,
      `rollback: ${rollbackOf(status, nowMs)}`,
      ...(rollbackTo === undefined ? [] : settings),
      ...pending.map((feature, at) => `waiting for level ${level + at + 1}: ${feature}`),
    ],
    false,
  );
}

/** Says what the upgrade waits for. */
export function progressOf({ state, level, targetLevel, levelMax, members }: UpgradeStatus): string {
  const namesOf = (isWanted: (supported: number | undefined) => boolean): string =>
    members.flatMap(({ address, supportedLevel }) => (isWanted(supportedLevel) ? address : [])).join(", ");
  if (state === "current") return "there is nothing to finalize";
  const highest = Math.max(...members.map(({ supportedLevel = 0 }) => supportedLevel));
  if (state === "mixed")
    return `upgrade the remaining members: ${namesOf((supported = 0) => supported < highest)}`;
  if (state === "unknown") {
    const silent = namesOf((supported) => supported === undefined);
    return silent === "" ? "there is no leader" : `start or remove the members that do not answer: ${silent}`;
  }
  return targetLevel > level
    ? `"kvraft upgrade finalize" raises it to ${targetLevel}`
    : `the leader's setting levelMax holds it at ${levelMax}`;
}

function rollbackOf(status: UpgradeStatus, nowMs: number): string {
  const { state, level, rollbackTo, finalizesInMs } = status;
  if (rollbackTo === undefined)
    return `only through a backup, if it is to a release that lacks level ${level}; that release must save and restore it`;
  const possible = `possible to ${rollbackTo}`;
  if (state === "current" || (state === "waiting" && !endsRollback(status)))
    return `${possible}, with no deadline`;
  if (finalizesInMs !== undefined) {
    const time = `${new Date(nowMs + finalizesInMs).toISOString().slice(0, 16)}Z`;
    return `${possible}, until ${time} (in ${roundedAge(finalizesInMs)}), when the cluster finalizes the upgrade`;
  }
  return `${possible}, until the upgrade is finalized`;
}
