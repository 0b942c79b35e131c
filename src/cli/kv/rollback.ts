import {
  applyRollback,
  changesIn,
  parseRollbackTarget,
  planRollback,
  previewRollback,
  type RollbackPlan,
  type RollbackSummary,
  type RollbackTarget,
} from "../../client/writes/rollback.ts";
import { rollbackJson } from "../../json/rollback.ts";
import { rangeOfPrefix } from "../../kv/key-range.ts";
import { concatBytes } from "../../lib/bytes.ts";
import { usageError } from "../args.ts";
import type { Call, Client, Command, Context } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { decodeArgument, encodeText, jsonLine, keysText } from "../output/output.ts";
import { quoteWord } from "../prompt/quoting.ts";
import { withClient } from "../with-client.ts";
import { isYes } from "./delete.ts";
import { bytesFlag, prefixFlag, rangeOptions } from "./range-flags.ts";

export const rollbackCommand: Command = {
  name: "rollback",
  foreignNames: ["undo", "revert", "undelete"],
  summary: "Put keys back as they were",
  usage: "(<key> | --prefix P) --to REVISION|DURATION",
  argumentsMin: 0,
  argumentsMax: 1,
  takesBytes: true,
  keyArguments: 1,
  flags: [
    prefixFlag,
    { name: "to", value: "REVISION|DURATION", summary: "a revision, or how long ago, such as 10m" },
    { name: "yes", summary: "do not ask" },
    { name: "dry-run", summary: "only show what would change" },
  ],
  details: [
    "Deleted keys come back, changed keys get their old values, and new keys go. The command shows up to 20 keys of each",
    "kind, and asks. Without a terminal it needs --yes. A key that changes after this preview stays as it is.",
    "",
    "It skips keys that have or had a lease, such as locks, and keys whose old time to live is over. It reaches as far back",
    "as the history, by default an hour. A duration is exact to a second. Up to 4,000 keys or 4 MiB change at the same",
    "moment, and more in several steps. A rollback is a write like any other, so another one can undo it.",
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
    const [range, target] = [rangeOf(call), targetOf(call)];
    if (!context.stdin.isTerminal && !call.flags.has("yes") && !call.flags.has("dry-run"))
      throw usageError("rollback cannot ask without a terminal; add --dry-run or --yes", rollbackCommand);
    return withClient(context, call.settings, async (client) =>
      rollBack(context, call, client, await planRollback(client, range, target)),
    );
  },
};

function rangeOf(call: Call): RollbackPlan["range"] {
  const [[text], prefix] = [call.positionals, bytesFlag(call, "prefix")];
  if ((text === undefined) === (prefix === undefined))
    throw usageError("rollback needs either a key or --prefix P", rollbackCommand);
  if (prefix !== undefined) return rangeOptions(rangeOfPrefix(prefix));
  const key = decodeArgument(text!, call.settings.encoding, "key");
  return { start: key, end: concatBytes([key, Uint8Array.of(0)]) };
}

function targetOf({ flags }: Call): RollbackTarget {
  const text = flags.get("to");
  const target = typeof text === "string" ? parseRollbackTarget(text) : undefined;
  if (target !== undefined) return target;
  const found = text === undefined ? "missing" : JSON.stringify(text);
  throw usageError(`--to is ${found}, must be a revision from 1, or a duration such as 10m`, rollbackCommand);
}

async function rollBack(context: Context, call: Call, client: Client, plan: RollbackPlan): Promise<number> {
  const { flags, settings } = call;
  const nowMs = Date.now();
  const [isJson, isDryRun] = [settings.format === "json", flags.has("dry-run")];
  const preview = await previewRollback(client, plan, nowMs);
  const count = changesIn(preview);
  const asks = count > 0 && !isDryRun && !flags.has("yes");
  if (!isJson || asks)
    (isJson ? context.stderr : context.stdout).write(
      linesOf(call, preview, ["restore", "revert", "delete", "skip"]),
    );
  const way = `from revision ${plan.revision} to ${plan.to}`;
  if (asks && !isYes(await context.ask(`Roll back ${keysText(count)} ${way}? [y/N] `))) {
    context.stderr.write("nothing was changed\n");
    return exitStatus.negative;
  }
  const result = isDryRun || count === 0 ? preview : await applyRollback(client, plan, nowMs);
  const { conflict } = result.counts;
  const left = conflict === 0 ? "" : `; left ${keysText(conflict)} that changed after the preview`;
  const sum = `${isDryRun ? "would roll" : "rolled"} back ${keysText(changesIn(result))} ${way}${left}\n`;
  context.stdout.write(
    isJson
      ? jsonLine(rollbackJson(plan, result, isDryRun, settings.encoding))
      : linesOf(call, result, ["conflict"]) + sum,
  );
  return conflict === 0 ? exitStatus.done : exitStatus.negative;
}

function linesOf(
  { settings: { encoding } }: Call,
  { counts, samples }: RollbackSummary,
  actions: readonly (keyof RollbackSummary["counts"])[],
): string {
  return actions
    .flatMap((action) => {
      const keys = samples.filter((sample) => sample.action === action);
      const texts = keys.map(({ key }) =>
        encoding === "bytes" ? quoteWord(key) : encodeText(key, encoding),
      );
      if (counts[action] > keys.length) texts.push(`... and ${counts[action] - keys.length} more`);
      const why = action === "skip" ? " (a lease, or a time to live that is over)" : "";
      return texts.map((text) => `${action.padEnd(8)} ${text}${why}\n`);
    })
    .join("");
}
