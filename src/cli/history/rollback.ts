import { targetAt } from "../../client/reads/moment-target.ts";
import { presentRevisionOf } from "../../client/reads/present-revision.ts";
import { authorSteps, planAuthorRollback } from "../../client/writes/author-rollback.ts";
import {
  applySteps,
  planRollback,
  previewSteps,
  type RollbackStep,
  rollbackSteps,
  stepsBetween,
} from "../../client/writes/rollback.ts";
import type { GivenMoment } from "../../config/moment.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { withoutControls } from "../../lib/text.ts";
import { rollbackJson } from "../../protocols/json/rollback.ts";
import type { KeyRange } from "../../wire/key-range.ts";
import { defineCommand, usageError } from "../args.ts";
import type { CallOf, Client, Context } from "../context.ts";
import { allFlag, prefixFlag, prefixOrAll, rangeOptions } from "../kv/range-flags.ts";
import { momentFlag } from "../moment-flag.ts";
import { tellWarning } from "../output/messages.ts";
import { backupFlags, wantedBackupOf, withBackupKeys } from "../snapshot/backup-keys.ts";
import type { WantedBackup } from "../snapshot/with-backup.ts";
import { withClient } from "../with-client.ts";
import { namingBackups } from "./backup-hint.ts";
import { byAuthorFlag, keyOrPrefixOf } from "./key-or-prefix.ts";
import { checkCanConfirm, confirmationFlags, type TakeBack, takeBack } from "./revert.ts";

export const rollbackCommand = defineCommand({
  name: "rollback",
  summary: "Put keys back as they were",
  usage: "(<key> | --prefix P | --all | --author USER) --to POINT",
  argumentsMin: 0,
  argumentsMax: 1,
  takesBytes: true,
  keyArguments: 1,
  flags: [
    prefixFlag,
    allFlag,
    {
      name: "to",
      value: "POINT",
      summary: "a revision, a time with its zone, or how long ago, such as 10m",
    },
    byAuthorFlag,
    { name: "partial", summary: "with --author, take back each key that this user wrote last" },
    { name: "only-deleted", summary: "only bring back missing keys, and touch none that exists" },
    ...confirmationFlags,
    ...backupFlags,
  ],
  details: [
    "Deleted keys come back, changed keys get their old values, and new keys go. The command shows up to 20 keys of each",
    "kind, and asks. Without a terminal it needs --yes. A key that changes after this preview stays as it is.",
    "",
    "It skips keys that have or had a lease, such as locks, and keys whose old TTL has expired. It reaches as far back",
    "as the history, by default an hour. A duration is exact to a second. Up to 4,000 keys or 4 MiB change at the same",
    "moment, and more in several steps. A rollback is a write like any other, so kvraft undo takes it back.",
    "",
    "With --author, each key that this user has written after POINT gets the state before those writes. A key that others",
    "have written since stays, and is named as a conflict. So is each key that shares a revision with a conflict, because",
    "half of a transaction may be inconsistent. Keys outside the given key or prefix are not examined. A deleted user is",
    "named id:N.",
    "",
    "With --partial, each key whose last write is the user's gets the state before the user's last unbroken run of writes.",
    "That also finishes a rollback that has stopped halfway, whose own writes count as those of others.",
    "",
    "With --backup, the old keys come from a backup, so the history need not have them. --to then chooses a point of a",
    "continuous backup, as for snapshot restore, and may be latest. A directory or a prefix needs --to if keys have",
    "changed after its last full backup. A file without --to means the state in that file.",
    "",
    "Exit status:",
    "  0  the keys are back, or there was nothing to do",
    "  1  the answer was no, there are conflicts, the history has no such author, or the backup is corrupt",
    "  4  the history does not have the revision",
    "  5  only a part may be done; repeat the command",
  ].join("\n"),
  examples: [
    "kvraft rollback --prefix config/ --to 10m",
    "kvraft rollback --author deploy --to 10m",
    "kvraft rollback greeting --to 120 --yes",
    "kvraft rollback --prefix user/ --to 1h --dry-run",
    "kvraft rollback --prefix user/ --backup backups --to '2 days ago' --only-deleted",
  ],
  run: async (context, call): Promise<number> => {
    const { key, range } = keyOrPrefixOf(call, prefixOrAll(call, rollbackCommand), rollbackCommand);
    const source = wantedBackupOf(context, call, rollbackCommand) ?? momentFlag(call, "to", rollbackCommand);
    if (source === undefined)
      throw usageError(
        "--to is missing, must be a revision from 1, a duration such as 10m, or a time",
        rollbackCommand,
      );
    if ("place" in source && call.flags.has("author"))
      throw usageError("a backup has no authors, so --author does not go with --backup", rollbackCommand);
    if (call.flags.has("partial") && !call.flags.has("author"))
      throw usageError("--partial needs --author", rollbackCommand);
    checkCanConfirm(context, call, rollbackCommand);
    return withClient(context, call.settings, async (client) => {
      const rolling = { context, call, client, key, range };
      return "place" in source ? fromBackup(rolling, source) : namingBackups(fromHistory(rolling, source));
    });
  },
});

interface Rolling {
  readonly context: Context;
  readonly call: CallOf<typeof rollbackCommand>;
  readonly client: Client;
  /** The key or the prefix. */
  readonly key: Bytes;
  readonly range: KeyRange;
}

async function fromHistory(rolling: Rolling, moment: GivenMoment): Promise<number> {
  const { context, call, client, range } = rolling;
  const author = call.flags.get("author")?.toString();
  const plan = await planRollback(client, rangeOptions(range), await targetAt(client, moment, Date.now));
  const isPartial = call.flags.has("partial");
  const ofAuthor =
    author === undefined ? undefined : await planAuthorRollback(client, { ...plan, author, isPartial });
  if (ofAuthor?.deletedUsers.length)
    context.stderr.write(
      `kvraft: deleted users have changed these keys too: ${ofAuthor.deletedUsers.join(", ")}; ` +
        "--author takes such a name\n",
    );
  return rollBack(rolling, {
    way: `from revision ${plan.revision} to ${plan.to}`,
    again: `roll back to revision ${plan.to} again`,
    steps: (nowMs) => (ofAuthor ? authorSteps(client, ofAuthor, nowMs) : rollbackSteps(client, plan, nowMs)),
    json: (summary, isDryRun) => rollbackJson(ofAuthor ?? plan, summary, isDryRun, call.settings.encoding),
  });
}

async function fromBackup(rolling: Rolling, wanted: WantedBackup): Promise<number> {
  const { context, call, client } = rolling;
  const range = rangeOptions(rolling.range);
  // A wrong address or a missing permission shows before the long read of the backup.
  await presentRevisionOf(client, range);
  const ownId = (await client.members()).clusterId;
  return withBackupKeys(
    context,
    { ...wanted, isForRollback: true },
    rolling.range,
    async ({ clusterId, revision: to, version, createdAt }, records) => {
      const isOtherCluster = clusterId !== ownId;
      if (version === "etcd")
        tellWarning(context, "a snapshot of etcd does not say whether it is of this or another cluster");
      else if (isOtherCluster)
        tellWarning(
          context,
          `the backup is of another cluster: ${withoutControls(clusterId)}, and this one is ${ownId}`,
        );
      const revision = await presentRevisionOf(client, range);
      return rollBack(rolling, {
        way: `from revision ${revision} to ${to} of the backup`,
        again: "repeat the command",
        steps: (nowMs) => stepsBetween(records, client.scan({ ...range, revision }), nowMs),
        json: (summary, isDryRun) => ({
          ...rollbackJson({ to, revision }, summary, isDryRun, call.settings.encoding),
          backup: { clusterId, createdAt, isOtherCluster },
        }),
      });
    },
  );
}

function rollBack(
  { context, call, client, key }: Rolling,
  { again, ...work }: Pick<TakeBack, "way" | "steps" | "json"> & { readonly again: string },
): Promise<number> {
  async function* ofDeletedKeys(nowMs: number): AsyncGenerator<RollbackStep> {
    for await (const step of work.steps(nowMs)) if (step.modified === 0) yield step;
  }
  return takeBack(context, call, {
    ...work,
    ...(call.flags.has("only-deleted") && { steps: ofDeletedKeys }),
    verbs: { question: "Roll back", would: "would roll back", did: "rolled back" },
    preview: previewSteps,
    apply: (steps, onRevision) => applySteps(client, steps, { again, onRevision }),
    conflictText: (keys) => `; left ${keys} that ${conflictCause(call)}`,
    prefix: key,
  });
}

function conflictCause({ flags }: Rolling["call"]): string {
  if (!flags.has("author")) return "changed after the preview";
  if (flags.has("partial")) return "others have changed too";
  const remedy = "--partial leaves only those that others wrote last";
  return `others have changed too, or that share a revision with such a key; ${remedy}`;
}
