import { type ListedLock, listedLocks } from "../../client/lock/listed-locks.ts";
import { readChangeOrigin } from "../../client/reads/change-origin.ts";
import { type Bytes, emptyBytes, toUtf8 } from "../../lib/bytes.ts";
import { lockJson } from "../../protocols/json/records.ts";
import type { ChangeOrigin } from "../../wire/history/origin.ts";
import { defineCommand } from "../args.ts";
import type { Client, Settings } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { bytesFlag, prefixFlag } from "../kv/range-flags.ts";
import { writeField } from "../kv/record-lines.ts";
import { alignColumns, cellOf } from "../output/columns.ts";
import { writeLines } from "../output/line-writer.ts";
import { encodeText, jsonText } from "../output/output.ts";
import { showBytes } from "../output/quoting.ts";
import { withBriefClient } from "../with-client.ts";

type HeldLock = ListedLock & { readonly origin: ChangeOrigin };

export const locksCommand = defineCommand({
  name: "locks",
  summary: "Print the locks and elections with their holders",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  takesBytes: true,
  flags: [
    { ...prefixFlag, summary: "only the locks whose names begin with this; NAME/ also finds the lock NAME" },
  ],
  details: [
    "Prints one line for each lock: its name, the holder's fence and lease, the number of waiters, and the holder's value,",
    "which is usually its host and process. kvraft lease revoke takes the lock from its holder.",
    "",
    "A terminal and -o json also get the holder's user, and when it asked for the lock, if the history still",
    "knows them. Without --prefix, the command needs the permission to read all keys.",
  ].join("\n"),
  examples: ["kvraft locks", "kvraft locks --prefix shop/ -o json"],
  run: (context, call): Promise<number> =>
    withBriefClient(context, call.settings, async (client) => {
      const { stdout } = context;
      const { settings } = call;
      const locks = listedLocks(client, bytesFlag(call, "prefix") ?? emptyBytes, Number.POSITIVE_INFINITY);
      if (settings.format === "json")
        await writeLines(stdout, withOrigins(client, locks), (lines, { name, queue = [], origin }) =>
          lines.text(jsonText(lockJson(name, queue, origin, settings.encoding))),
        );
      else if (stdout.isTerminal)
        stdout.write(tableOf(await Array.fromAsync(withOrigins(client, locks)), settings));
      else
        await writeLines(stdout, locks, (lines, { name, queue = [] }) => {
          const { created, lease = "-", value } = queue[0]!;
          writeField(lines, name, settings);
          for (const text of [`${created}`, lease, `${queue.length - 1} waiting`]) lines.text(text);
          writeField(lines, value, settings);
        });
      return exitStatus.done;
    }),
});

async function* withOrigins(client: Client, locks: AsyncIterable<ListedLock>): AsyncGenerator<HeldLock> {
  for await (const lock of locks) {
    const { key, created } = lock.queue![0]!;
    yield { ...lock, origin: await readChangeOrigin(client, key, created) };
  }
}

function tableOf(locks: readonly HeldLock[], { encoding }: Settings): string {
  const shown = (bytes: Bytes): string =>
    encoding === "bytes" ? showBytes(bytes) : encodeText(bytes, encoding);
  const rows = locks.map(({ name, queue = [], origin: { user = "", timeMs } }) => {
    const { created, lease, value } = queue[0]!;
    const since = timeMs && new Date(timeMs).toISOString().replace(/\.\d+/, "");
    return [shown(name), created, lease, queue.length - 1, showBytes(toUtf8(user)), since, shown(value)].map(
      cellOf,
    );
  });
  return alignColumns([["NAME", "FENCE", "LEASE", "WAITING", "USER", "SINCE", "VALUE"], ...rows]);
}
