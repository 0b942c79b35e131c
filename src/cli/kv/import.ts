import { KvraftError } from "../../lib/error.ts";
import type { Call, Command, Context, Input } from "../context.ts";
import { exitStatus, exitStatusOf, failedOutcomeOf, Interruption } from "../exit-status.ts";
import { untilInterrupted } from "../interruption.ts";
import { tellError } from "../output/messages.ts";
import { jsonLine, keysText } from "../output/output.ts";
import { ProgressLine, percentOf } from "../output/progress-line.ts";
import { withClient } from "../with-client.ts";
import { DamagedLine, ImportJob } from "./import-job.ts";
import { numberFlag } from "./range-flags.ts";

export const importCommand: Command = {
  name: "import",
  foreignNames: ["load", "ingest", "bulk"],
  summary: "Store the keys and values of an export",
  usage: "<file> | -",
  argumentsMin: 1,
  argumentsMax: 1,
  flags: [
    { name: "from", value: "LINE", summary: "begin with this line, to continue an import that ended early" },
  ],
  details: [
    'Reads one JSON object from each line, such as {"key":"a","value":"1"}, from a file or, with -, from stdin. The output',
    "of kvraft export and of kvraft list -o json has this form. Fields such as keyBase64 and valueHex hold any bytes.",
    "",
    "A key with the field expires ends at that time, or at once if the time has passed. A key with the field lease is",
    "left out, because it belongs to a running program; stderr tells the number. Other fields are ignored.",
    "",
    "An import overwrites the values of keys that exist. It can be repeated: the result is the same. When it ends early,",
    "also by Ctrl-C, stderr names the line from which --from continues.",
    "",
    "Exit status:",
    "  0  all lines are stored",
    "  2  a line is damaged; stderr names it, and the lines before it are stored",
    "  4  the key or the value of a line is too large; stderr names the line, and the lines before it are stored",
    "  5  the import ended early, after some lines were stored",
  ].join("\n"),
  examples: [
    "kvraft import all.jsonl",
    "zcat all.jsonl.gz | kvraft import -",
    "kvraft import --from 40001 all.jsonl",
  ],
  run: async (context, call) => {
    const from = numberFlag(call, "from", importCommand) ?? 1;
    const source = sourceOf(context, call);
    return withClient(context, call.settings, async (client, timeoutMs) => {
      const job = new ImportJob(client, timeoutMs, from);
      const progress = new ProgressLine(context.stderr);
      try {
        const show = () => progress.show(() => `importing: ${source.share()}${job.keys} keys`);
        await untilInterrupted(context, () => job.run(source, show));
      } catch (error) {
        progress.clear();
        return tellFailure(context, job, from, error);
      }
      progress.clear();
      if (job.skipped > 0) context.stderr.write(`left out ${keysText(job.skipped)} with a lease\n`);
      const imported = job.keys;
      context.stdout.write(
        call.settings.format === "json" ? jsonLine({ imported }) : `imported ${keysText(imported)}\n`,
      );
      return exitStatus.done;
    });
  },
};

interface Source extends Pick<Input, "chunks"> {
  /** Returns the percentage read so far, for the progress line, such as "41%, ". Empty when the input's size is unknown. */
  share(): string;
}

function sourceOf(context: Context, { positionals }: Call): Source {
  const [path] = positionals as [string];
  if (path === "-") return { chunks: () => context.stdin.chunks(), share: () => "" };
  const file = context.openFile(path);
  if (file === undefined)
    throw new KvraftError("NOT_FOUND", `Cannot read ${JSON.stringify(path)}: there is no such file`);
  let done = 0;
  return {
    async *chunks() {
      for (const chunk of file.chunks) {
        done += chunk.length;
        yield chunk;
        // The file is read synchronously. Yield to the event loop, so that server replies and signals are handled.
        await new Promise((resume) => setImmediate(resume));
      }
    },
    share: () => (file.bytes === 0 ? "" : `${percentOf({ done, total: file.bytes })}, `),
  };
}

/**
 * Stops a failed import, and returns the exit status. Prints the error, and tells the user at which line to resume with
 * --from.
 */
async function tellFailure(context: Context, job: ImportJob, from: number, error: unknown): Promise<number> {
  const hasStored = await job.stop();
  const isTold = error instanceof DamagedLine || error instanceof Interruption;
  if (!hasStored && !isTold) throw error;
  const rest = job.nextLine === from ? "" : `the lines before line ${job.nextLine} are stored; `;
  tellError(context, error, `\nkvraft: ${rest}continue with --from ${job.nextLine}`);
  // After a failure such as a lost connection, exit with the status `unknown`. The error itself may map to the status
  // `notDone` ("nothing was changed"), but that would be wrong here: some lines are already stored.
  const isExact = isTold || error instanceof KvraftError || failedOutcomeOf(error) === "refused";
  return isExact ? exitStatusOf(error) : exitStatus.unknown;
}
