import { usageError } from "../args.ts";
import type { Client, Command, Context, Output, Settings } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { untilInterrupted } from "../interruption.ts";
import { writeLines } from "../output/line-writer.ts";
import { NewFile } from "../output/new-file.ts";
import { jsonLine, keysText } from "../output/output.ts";
import { ProgressLine } from "../output/progress-line.ts";
import { withClient } from "../with-client.ts";
import { numberFlag, rangeFlags, rangeOfFlags, rangeOptions, revisionFlag } from "./range-flags.ts";
import { printRecord } from "./record-lines.ts";

export const exportCommand: Command = {
  name: "export",
  foreignNames: ["dump", "unload", "extract"],
  summary: "Write keys and values as lines of JSON",
  usage: "[file]",
  argumentsMin: 0,
  argumentsMax: 1,
  flags: [...rangeFlags, revisionFlag],
  details: [
    "Writes one JSON object for each key into a new file, or to stdout. kvraft import reads them, in this or another",
    "cluster. Any bytes are kept: keys and values that are not UTF-8 text are in keyBase64 and valueBase64. All keys are",
    "from the same moment.",
    "",
    "An existing file is not overwritten, and the new file gets its name when it is complete. Ctrl-C leaves no file. An",
    "export has no old values, and import gives the keys new revisions. For a complete backup use kvraft snapshot save.",
  ].join("\n"),
  examples: [
    "kvraft export all.jsonl",
    "kvraft export --prefix user/ users.jsonl",
    "kvraft export | gzip > all.jsonl.gz",
  ],
  run: async (context, call) => {
    const [path] = call.positionals;
    if (path === "") throw usageError('export found "", wanted the name of a file', exportCommand);
    const revision = numberFlag(call, "revision", exportCommand);
    const options = {
      ...rangeOptions(rangeOfFlags(call, exportCommand)),
      ...(revision === undefined ? {} : { revision }),
    };
    const settings: Settings = { ...call.settings, format: "json" };
    return withClient(context, settings, async (client) => {
      const scan = (output: Pick<Output, "send">) => write(context, client, settings, options, output);
      if (path === undefined || path === "-") {
        await scan(context.stdout);
        return exitStatus.done;
      }
      const file = new NewFile(path);
      try {
        const exported = await untilInterrupted(context, () => scan(file));
        file.finish();
        context.stdout.write(
          call.settings.format === "json"
            ? jsonLine({ file: path, exported })
            : `exported ${keysText(exported)}\n`,
        );
        return exitStatus.done;
      } finally {
        file.close();
      }
    });
  },
};

async function write(
  context: Context,
  client: Client,
  settings: Settings,
  options: Parameters<Client["scan"]>[0],
  output: Pick<Output, "send">,
): Promise<number> {
  const progress = new ProgressLine(context.stderr);
  let count = 0;
  const isShown = !context.stdout.isTerminal || output !== context.stdout;
  try {
    return await writeLines(output, client.scan(options), (lines, record) => {
      printRecord(lines, record.key, record, settings);
      if (++count % progressKeys === 0 && isShown) progress.show(() => `exporting: ${count} keys`);
    });
  } finally {
    progress.clear();
  }
}

/** An export refreshes its progress line at most once per this many keys, to avoid reading the clock for every key. */
const progressKeys = 1000;
