import { planRollback, rollbackSteps } from "../../client/writes/rollback.ts";
import { rollbackJson } from "../../json/rollback.ts";
import { rangeOfKey, rangeOfPrefix } from "../../kv/key-range.ts";
import { usageError } from "../args.ts";
import type { Command } from "../context.ts";
import { bytesFlag, prefixFlag, rangeOptions } from "../kv/range-flags.ts";
import { decodeArgument } from "../output/output.ts";
import { withClient } from "../with-client.ts";
import { momentFlag, targetAt } from "./moment.ts";
import { checkCanConfirm, confirmationFlags, takeBack } from "./take-back.ts";
import { namingBackups } from "./way-to-backup.ts";

export const rollbackCommand: Command = {
  name: "rollback",
  summary: "Put keys back as they were",
  usage: "(<key> | --prefix P) --to MOMENT",
  argumentsMin: 0,
  argumentsMax: 1,
  takesBytes: true,
  keyArguments: 1,
  flags: [
    prefixFlag,
    {
      name: "to",
      value: "MOMENT",
      summary: "a revision, a time with its zone, or how long ago, such as 10m",
    },
    ...confirmationFlags,
  ],
  details: [
    "Deleted keys come back, changed keys get their old values, and new keys go. The command shows up to 20 keys of each",
    "kind, and asks. Without a terminal it needs --yes. A key that changes after this preview stays as it is.",
    "",
    "It skips keys that have or had a lease, such as locks, and keys whose old time to live is over. It reaches as far back",
    "as the history, by default an hour. A duration is exact to a second. Up to 4,000 keys or 4 MiB change at the same",
    "moment, and more in several steps. A rollback is a write like any other, so kvraft undo takes it back.",
    "",
    "Exit status:",
    "  0  the keys are back, or there was nothing to do",
    "  1  the answer was no, or some keys changed after the preview",
    "  4  the history does not have the revision",
    "  5  only a part may be done; repeat the command",
  ].join("\n"),
  examples: [
    "kvraft rollback --prefix config/ --to 10m",
    "kvraft rollback greeting --to 120 --yes",
    "kvraft rollback --prefix user/ --to 1h --dry-run",
  ],
  run: async (context, call) => {
    const [[text], prefix] = [call.positionals, bytesFlag(call, "prefix")];
    if ((text === undefined) === (prefix === undefined))
      throw usageError("rollback needs either a key or --prefix P", rollbackCommand);
    const key = prefix ?? decodeArgument(text!, call.settings.encoding, "key");
    const range = rangeOptions(prefix === undefined ? rangeOfKey(key) : rangeOfPrefix(key));
    const moment = momentFlag(call, "to", rollbackCommand);
    if (moment === undefined)
      throw usageError(
        "--to is missing, must be a revision from 1, a duration such as 10m, or a time",
        rollbackCommand,
      );
    checkCanConfirm(context, call, rollbackCommand);
    return withClient(context, call.settings, async (client) => {
      const plan = await namingBackups(planRollback(client, range, await targetAt(client, moment)));
      return namingBackups(
        takeBack(context, call, client, {
          verbs: { question: "Roll back", would: "would roll back", did: "rolled back" },
          way: `from revision ${plan.revision} to ${plan.to}`,
          since: "after the preview",
          again: `roll back to revision ${plan.to} again`,
          prefix: key,
          steps: (nowMs) => rollbackSteps(client, plan, nowMs),
          json: (summary, isDryRun) => rollbackJson(plan, summary, isDryRun, call.settings.encoding),
        }),
      );
    });
  },
};
