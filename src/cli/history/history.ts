import type { RevisionChanges } from "../../client/kv-client.ts";
import { hasCode } from "../../client/kv-error.ts";
import { targetAt } from "../../client/reads/moment-target.ts";
import { presentRevisionOf } from "../../client/reads/present-revision.ts";
import type { GivenMoment } from "../../config/moment.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { jsonField, originJson, versionJson } from "../../protocols/json/records.ts";
import { eventKinds } from "../../wire/history/event.ts";
import { defineCommand } from "../args.ts";
import type { Call, Client, Context, Settings } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import {
  bytesFlag,
  limitFlag,
  numberFlag,
  prefixFlag,
  rangeOptions,
  revisionFlag,
} from "../kv/range-flags.ts";
import { longFlag, writeField, writeOrigin } from "../kv/record-lines.ts";
import { momentFlag } from "../moment-flag.ts";
import { type LineWriter, writeLines } from "../output/line-writer.ts";
import { keyNotFound, tellProblem } from "../output/messages.ts";
import { jsonText } from "../output/output.ts";
import { showElapsed } from "../output/progress-line.ts";
import { withBriefClient } from "../with-client.ts";
import { byAuthorFlag, keyOrPrefixOf } from "./key-or-prefix.ts";

/** A revision with more keys is summed up in one line. */
const listedKeysMax = 10;

export const historyCommand = defineCommand({
  name: "history",
  foreignNames: ["versions", "log", "revisions", "blame", "changes"],
  summary: "Print the old values of a key, or the changes below a prefix, the newest first",
  usage: "<key> | --prefix P | --author USER",
  argumentsMin: 0,
  argumentsMax: 1,
  takesBytes: true,
  keyArguments: 1,
  flags: [
    prefixFlag,
    byAuthorFlag,
    longFlag,
    {
      name: "since",
      value: "POINT",
      summary: "only changes after a revision, a time, or how long ago, such as 10m",
    },
    limitFlag,
    { ...revisionFlag, summary: "begin with the version of revision N" },
  ],
  details: [
    "Prints one line for each version: the revision, put or delete, and the value. A revision is a number that each",
    "change of the database raises. kvraft get --revision N reads any key as it was at that moment.",
    "",
    `With --prefix, a line has the revision, put, delete or expired, and the key. A revision with more than`,
    `${listedKeysMax} such keys has one line: the revision, many, the first key, and the numbers. undo takes it back.`,
    "",
    "--long adds two fields after the revision: the time, which may be a second early, and the user. - stands for none.",
    "",
    "Old versions are kept for an hour by default (the setting history of the servers).",
    "",
    "Exit status:",
    "  0  there are versions or changes",
    '  1  there are none; stderr says "key not found" or "no changes"',
  ].join("\n"),
  examples: [
    "kvraft history greeting",
    "kvraft history greeting --limit 5 -o json",
    "kvraft history --prefix app/ --long --since '10 minutes ago'",
  ],
  run: async (context, call): Promise<number> => {
    const { key, isPrefix, range: keys } = keyOrPrefixOf(call, bytesFlag(call, "prefix"), historyCommand);
    const limit = numberFlag(call, "limit", historyCommand);
    const revision = numberFlag(call, "revision", historyCommand);
    const moment = momentFlag(call, "since", historyCommand);
    return withBriefClient(context, call.settings, async (client) => {
      const range = rangeOptions(keys);
      const since = moment === undefined ? 0 : await revisionOf(context, client, range, moment);
      const author = call.flags.get("author")?.toString();
      const bounds = { ...(limit && { limit }), ...(revision && { revision }), author };
      const count = await (isPrefix ? printChanges : printVersions)(context, call, client, key, {
        ...bounds,
        since,
      });
      if (count > 0) return exitStatus.done;
      if (!isPrefix && (moment ?? author) === undefined) return keyNotFound(context, key);
      tellProblem(context, "ErrNoKey", "no changes");
      return exitStatus.negative;
    });
  },
});

interface Bounds {
  readonly since: number;
  readonly limit?: number;
  readonly revision?: number;
  readonly author: string | undefined;
}

/** The servers do not filter by the author, so they cannot apply the limit beside one. */
function readBoundsOf({ author, limit, revision }: Bounds): Pick<Bounds, "limit" | "revision"> {
  return { ...(author === undefined && limit && { limit }), ...(revision && { revision }) };
}

async function revisionOf(
  context: Context,
  client: Client,
  range: { start: Bytes },
  moment: GivenMoment,
): Promise<number> {
  const target = await targetAt(client, moment, Date.now);
  try {
    // Read first, even for a time: a linearizable read makes the server catch up, which `revisionBefore` needs.
    const read = await presentRevisionOf(client, { ...range, ...("revision" in target && target) });
    return "revision" in target ? read : await client.revisionBefore(target.ageMs);
  } catch (error) {
    if (!hasCode(error, "ErrCompacted")) throw error;
    context.stderr.write(
      "kvraft: the history does not reach back that far, so earlier changes are missing\n",
    );
    return "revision" in target ? target.revision : 0;
  }
}

function printVersions(
  { stdout }: Context,
  { settings, flags }: Call<"long">,
  client: Client,
  key: Bytes,
  bounds: Bounds,
): Promise<number> {
  const isLong = flags.has("long");
  async function* versions() {
    const { since, author, limit } = bounds;
    const authors = isLong || author !== undefined;
    let count = 0;
    for await (const version of client.versions(key, { ...readBoundsOf(bounds), authors })) {
      if (version.revision <= since) return;
      if (author !== undefined && version.user !== author) continue;
      yield version;
      if (++count === limit) return;
    }
  }
  return writeLines(stdout, versions(), (lines, version) => {
    if (settings.format === "json") return lines.text(jsonText(versionJson(key, version, settings.encoding)));
    lines.text(`${version.revision}`);
    if (isLong) writeOrigin(lines, version);
    lines.text(version.isDeleted ? "delete" : "put");
    if (!version.isDeleted) writeField(lines, version.value, settings);
  });
}

interface ChangeLine {
  readonly changes: RevisionChanges;
  readonly type: string;
  readonly key: Bytes;
}

function printChanges(
  { stdout, stderr }: Context,
  { settings, flags }: Call<"long">,
  client: Client,
  prefix: Bytes,
  bounds: Bounds,
): Promise<number> {
  async function* changeLines(): AsyncGenerator<ChangeLine> {
    let count = 0;
    const { since, author } = bounds;
    const options = { prefix, since, ...readBoundsOf(bounds), maxKeys: listedKeysMax + 1 };
    let skipped = 0;
    using progress = showElapsed(stderr, () => `searching: ${skipped} revisions`);
    for await (const changes of client.changes(options)) {
      const { keys, user } = changes;
      if (author !== undefined && user !== author) {
        skipped++;
        continue;
      }
      // The lines of the output would run into it.
      progress[Symbol.dispose]();
      for (const { type, key } of keys.length > listedKeysMax ? [{ ...keys[0]!, type: "many" }] : keys) {
        yield { changes, type, key };
        if (++count === bounds.limit) return;
      }
    }
  }
  return writeLines(stdout, changeLines(), (lines, line) =>
    writeChange(lines, line, settings, flags.has("long")),
  );
}

function writeChange(
  lines: LineWriter,
  { changes, type, key }: ChangeLine,
  settings: Settings,
  isLong: boolean,
): void {
  const { revision, counts } = changes;
  if (settings.format === "json") {
    const what =
      type === "many"
        ? { ...jsonField("firstKey", key, settings.encoding), counts }
        : jsonField("key", key, settings.encoding);
    return lines.text(jsonText({ ...what, type, revision, ...(isLong && originJson(changes)) }));
  }
  lines.text(`${revision}`);
  if (isLong) writeOrigin(lines, changes);
  lines.text(type);
  writeField(lines, key, settings);
  if (type !== "many") return;
  const sums = eventKinds
    .filter((kind) => counts[kind] > 0)
    .map((kind) => `${counts[kind]} ${kind.replace("delete", "deleted")}`);
  lines.text(sums.join(", "));
}
