import { KVError } from "../../client/kv-error.ts";
import { emptyBytes } from "../../lib/bytes.ts";
import { defineCommand, usageError } from "../args.ts";
import type { Client } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { jsonLine } from "../output/output.ts";
import { withClient } from "../with-client.ts";
import { isDeclined } from "./delete.ts";
import { purgeAndReport } from "./purge.ts";
import { wholeNumber } from "./range-flags.ts";

const question = "Discard all history? No earlier change can be undone afterwards. [y/N] ";

export const compactHistoryCommand = defineCommand({
  name: "compact",
  foreignNames: ["compaction"],
  summary: "Discard the history of old values, to free its space",
  usage: "[revision]",
  argumentsMin: 0,
  argumentsMax: 1,
  flags: [
    { name: "purge", summary: "also remove the old values from the files of all members, and wait for that" },
    { name: "skip-standbys", summary: "with --purge: do not wait for standbys; one that is behind halts" },
    { name: "yes", summary: "do not ask before all history is discarded" },
  ],
  details: [
    "Prints the oldest revision that can still be read: REVISION, or without it the present one. The present values of all",
    "keys stay. The servers also compact by themselves, as their setting history says.",
    "",
    "At a terminal, compact without REVISION asks first, because history, undo and rollback need the old values.",
    "",
    "With --purge, each member also rewrites its store and drops its old log, while it serves. That erases deleted",
    "values, but not the names of their keys, and frees the space at once. The command succeeds when every member has",
    "finished, and names a member that it waits for. It then lists the backups and standbys that may still hold the values.",
    "Ctrl-C and --timeout end only the waiting: the members continue, and one that is down purges when it returns.",
    "",
    "A purge begins only when the known standbys have caught up. A fenced cluster and a halted standby refuse it.",
  ].join("\n"),
  examples: ["kvraft compact", "kvraft compact 120", "kvraft compact --purge"],
  run: async (context, call): Promise<number> => {
    const [text] = call.positionals;
    const revision = text === undefined ? undefined : wholeNumber(text, 1);
    if (text !== undefined && revision === undefined)
      throw usageError(
        `compact found ${JSON.stringify(text)}, wanted a revision, a whole number from 1`,
        compactHistoryCommand,
      );
    const skipStandbys = call.flags.has("skip-standbys");
    if (skipStandbys && !call.flags.has("purge"))
      throw usageError("--skip-standbys needs --purge", compactHistoryCommand);
    // A script that runs in a terminal reads the output, or redirects it.
    const asks = text === undefined && context.stdin.isTerminal && context.stdout.isTerminal;
    if (asks && !call.flags.has("yes") && (await isDeclined(context, question, "compacted")))
      return exitStatus.negative;
    return withClient(context, call.settings, async (client) => {
      if (call.flags.has("purge")) {
        await purgeAndReport(context, client, { revision, skipStandbys }, call.settings);
        return exitStatus.done;
      }
      const oldestRevision = await compact(client, revision);
      context.stdout.write(
        call.settings.format === "json" ? jsonLine({ oldestRevision }) : `${oldestRevision}\n`,
      );
      return exitStatus.done;
    });
  },
});

/** Discards the history before `revision` (default: the current one). Returns the oldest revision that is still readable. */
async function compact(client: Client, revision: number | undefined): Promise<number> {
  try {
    return await client.compact(revision);
  } catch (error) {
    if (!(error instanceof KVError && error.code === "ErrRevision") || revision === undefined) throw error;
    // The revision is either already compacted or in the future. To tell the user which, try a read at that revision.
    const problem = await client.getRecord(emptyBytes, { revision }).then(
      () => undefined,
      (reason: unknown) => (isAboutRevision(reason) ? reason.message : undefined),
    );
    if (problem === undefined) throw error;
    throw new KVError(error.outcome, error.code, `Cannot compact the history: ${problem}`);
  }
}

function isAboutRevision(error: unknown): error is KVError {
  return error instanceof KVError && ["ErrCompacted", "ErrFutureRevision"].includes(error.code);
}
