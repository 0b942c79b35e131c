import { listedLocks } from "../../client/lock/listed-locks.ts";
import { emptyBytes } from "../../lib/bytes.ts";
import { jsonField, recordJson } from "../../protocols/json/records.ts";
import { defineCommand } from "../args.ts";
import { exitStatus } from "../exit-status.ts";
import { bytesFlag, prefixFlag } from "../kv/range-flags.ts";
import { writeField } from "../kv/record-lines.ts";
import { writeLines } from "../output/line-writer.ts";
import { jsonText } from "../output/output.ts";
import { withBriefClient } from "../with-client.ts";

export const locksCommand = defineCommand({
  name: "locks",
  summary: "Print the locks and elections with their holders",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  takesBytes: true,
  flags: [{ ...prefixFlag, summary: "only the locks whose names begin with this" }],
  details: [
    "Prints one line for each lock: its name, the holder's fence and lease, the number of waiters, and the holder's value,",
    "which is usually its host and process. kvraft lease revoke takes the lock from its holder.",
    "",
    "Without --prefix, it needs the permission to read all keys.",
  ].join("\n"),
  examples: ["kvraft locks", "kvraft locks --prefix shop/ -o json"],
  run: (context, call): Promise<number> =>
    withBriefClient(context, call.settings, async (client) => {
      const { settings } = call;
      const locks = listedLocks(client, bytesFlag(call, "prefix") ?? emptyBytes, Number.POSITIVE_INFINITY);
      await writeLines(context.stdout, locks, (lines, { name, queue = [] }) => {
        if (settings.format === "json") {
          const [holder, ...waiters] = queue.map((record) =>
            recordJson(record.key, record, settings.encoding),
          );
          return lines.text(jsonText({ ...jsonField("name", name, settings.encoding), holder, waiters }));
        }
        const { created, lease = "-", value } = queue[0]!;
        writeField(lines, name, settings);
        for (const text of [`${created}`, lease, `${queue.length - 1} waiting`]) lines.text(text);
        writeField(lines, value, settings);
      });
      return exitStatus.done;
    }),
});
