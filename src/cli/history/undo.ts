import { hasCode } from "../../client/kv-error.ts";
import { applyUndo, planUndo, previewUndo, undoSteps } from "../../client/writes/undo.ts";
import { abridged } from "../../lib/text.ts";
import { undoJson } from "../../protocols/json/rollback.ts";
import { rangeWithin } from "../../wire/key-range.ts";
import { defineCommand, usageError } from "../args.ts";
import { allFlag, prefixFlag, prefixOrAll, rangeOptions, wholeNumber } from "../kv/range-flags.ts";
import { withClient } from "../with-client.ts";
import { namingBackups } from "./backup-hint.ts";
import { checkCanConfirm, confirmationFlags, takeBack } from "./revert.ts";

export const undoCommand = defineCommand({
  name: "undo",
  foreignNames: ["revert", "undelete"],
  summary: "Take back the changes of single revisions",
  usage: "<revision>...",
  argumentsMin: 1,
  argumentsMax: Number.POSITIVE_INFINITY,
  flags: [
    { ...prefixFlag, summary: "only the keys that begin with P" },
    { ...allFlag, summary: "all keys of the revisions, as without --prefix" },
    { name: "partial", summary: "if some keys have changed since or are skipped, take back the others" },
    ...confirmationFlags,
  ],
  details: [
    "Each key that the revisions have changed gets the state that it had before. If one of these keys has changed",
    "since, it is named as a conflict, and nothing is undone, because half of a transaction may be inconsistent. With",
    "--partial, only the conflicts are left alone. kvraft history --prefix P lists the revisions.",
    "",
    "Like rollback, the command shows the keys and asks, needs --yes without a terminal, and skips keys with a lease.",
    "A skipped key is a conflict if its revision has other keys to take back.",
    "A user who may not read all keys needs --prefix.",
    "",
    "Exit status:",
    "  0  the changes are taken back, or there was nothing to do",
    "  1  the answer was no, or there are conflicts",
    "  4  the history does not have the revision",
    "  5  only a part may be done; repeat the command",
  ].join("\n"),
  examples: ["kvraft undo 120", "kvraft undo 120 121 --prefix config/ --dry-run"],
  run: async (context, call): Promise<number> => {
    const revisions = call.positionals.map((text) => {
      const revision = wholeNumber(text, 1);
      if (revision !== undefined) return revision;
      const way = "kvraft history lists them, and rollback takes a key or a time";
      throw usageError(
        `undo found ${JSON.stringify(abridged(text))}, wanted a revision; ${way}`,
        undoCommand,
      );
    });
    const prefix = prefixOrAll(call, undoCommand);
    const isPartial = call.flags.has("partial");
    checkCanConfirm(context, call, undoCommand);
    return withClient(context, call.settings, async (client) => {
      const plan = await namingBackups(
        planUndo(client, { range: rangeOptions(rangeWithin(prefix)), revisions, isPartial }),
      ).catch((error: unknown) => {
        if (!prefix?.length && hasCode(error, "ErrPermission"))
          (error as Error).message += "; give --prefix with your own keys";
        throw error;
      });
      const named = `revision${plan.revisions.length > 1 ? "s" : ""} ${abridged(plan.revisions.join(", "), 200)}`;
      if (plan.keys.length === 0)
        context.stderr.write(
          `kvraft: no key${prefix?.length ? " of the prefix" : ""} was changed by ${named}\n`,
        );
      return takeBack(context, call, {
        verbs: { question: "Undo", would: "would undo", did: "undid" },
        way: `of ${named}`,
        preview: (steps) => previewUndo(plan, steps),
        apply: (steps, onRevision) => applyUndo(client, plan, steps, onRevision),
        conflictText: (keys, { counts }) =>
          isPartial
            ? `; left ${keys} that changed since`
            : `, because ${keys} ${counts.skip > 0 ? "would be skipped" : "changed since"}; --partial takes back the others`,
        prefix,
        steps: (nowMs) => undoSteps(client, plan, nowMs),
        json: (summary, isDryRun) => undoJson(plan, summary, isDryRun, call.settings.encoding),
      });
    });
  },
});
