import { endsRollback, type UpgradeStatus } from "../../api/upgrade.ts";
import { KVError } from "../../client/kv-error.ts";
import { defineCommand } from "../args.ts";
import { exitStatus } from "../exit-status.ts";
import { isDeclined } from "../kv/delete.ts";
import { printDone } from "../output/output.ts";
import { withClient } from "../with-client.ts";
import { progressOf } from "./status.ts";

export const upgradeFinalizeCommand = defineCommand({
  name: "upgrade finalize",
  summary: "Enable a new release's features, and give up the rollback",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [{ name: "yes", summary: "do not ask" }],
  details: [
    "Raises the cluster's feature level to the highest that all members support, without waiting for",
    "upgrade.finalizeAfter. After that, the previous release can no longer be a member, and a rollback needs a backup",
    "and downtime. The command says what changes, and asks. It needs the role admin, and is safe to repeat.",
    "",
    "Exit status:",
    "  0  the upgrade is finalized, or there is nothing to finalize",
    "  1  the answer was no; nothing was changed",
    "  3  a member does not answer; nothing was changed",
    "  4  a member is not upgraded yet, or levelMax holds the level back",
    "  5  the outcome is unknown; run the command again",
  ].join("\n"),
  examples: ["kvraft upgrade finalize", "kvraft upgrade finalize --yes"],
  run: (context, { flags, settings }): Promise<number> =>
    withClient(context, settings, async (client) => {
      const status = await client.upgradeStatus();
      const { state, level, targetLevel } = status;
      if (state === "current") {
        const text = `nothing to finalize: no member supports a feature level above ${level}`;
        printDone(context, settings, text, { finalized: false, level });
        return exitStatus.done;
      }
      if (state === "unknown" || targetLevel === level) {
        const text = `Cannot finalize the upgrade: ${progressOf(status)}`;
        throw state === "unknown"
          ? new KVError("not-done", "ErrBusy", text)
          : new KVError("refused", "ErrLevel", text);
      }
      (settings.format === "json" ? context.stderr : context.stdout).write(planText(status));
      if (!flags.has("yes") && (await isDeclined(context, "Finalize the upgrade? [y/N] ")))
        return exitStatus.negative;
      await client.finalizeUpgrade(targetLevel);
      printDone(context, settings, `finalized: the cluster has feature level ${targetLevel}`, {
        finalized: true,
        level: targetLevel,
      });
      return exitStatus.done;
    }),
});

function planText(status: UpgradeStatus): string {
  const { level, targetLevel, pending, rollbackTo = "the previous release" } = status;
  const ending = [
    `It ends the rollback to ${rollbackTo}. That release then cannot be a member,`,
    "follow this cluster as a standby, or restore its new automatic backups.",
  ];
  return [
    `This raises the feature level from ${level} to ${targetLevel}, and cannot be undone.`,
    ...pending.slice(0, targetLevel - level).map((feature) => `It enables: ${feature}.`),
    ...(endsRollback(status) ? ending : [`A rollback to ${rollbackTo} stays possible.`]),
    "",
  ].join("\n");
}
