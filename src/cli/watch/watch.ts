import type { Watch, WatchEvent, WatchOptions } from "../../client/kv-client.ts";
import { onCause } from "../../client/watch/delay-warning.ts";
import { BunClock } from "../../env/bun-clock.ts";
import { compareBytes } from "../../lib/bytes.ts";
import { eventJson } from "../../protocols/json/records.ts";
import { eventKinds } from "../../wire/history/event.ts";
import { defineCommand, durationWithUnit, parsedFlag, usageError } from "../args.ts";
import { failWithReadableKeys } from "../auth/readable-keys.ts";
import type { CallOf, Context, Settings } from "../context.ts";
import { exitStatus, Interruption } from "../exit-status.ts";
import { untilInterrupted } from "../interruption.ts";
import { numberFlag, rangeFlags, rangeOfFlags, rangeOptions } from "../kv/range-flags.ts";
import { longFlag, writeField, writeOrigin } from "../kv/record-lines.ts";
import { LineWriter } from "../output/line-writer.ts";
import { tellWarning } from "../output/messages.ts";
import { decodeArgument, jsonText } from "../output/output.ts";
import { withClient } from "../with-client.ts";
import { DelayLines } from "./delay-lines.ts";
import { EventProgram } from "./event-program.ts";
import { runOnChange } from "./on-change.ts";
import { waitingForServers } from "./wait-for-servers.ts";
import { watchWarnings } from "./watch-warnings.ts";

const defaultSettleMs = 200;
const settleMsMax = 3_600_000;
const runTimeoutMsMax = 24 * 3_600_000;

export const watchCommand = defineCommand({
  name: "watch",
  foreignNames: ["subscribe", "psubscribe", "monitor", "tail", "follow"],
  summary: "Print the changes of keys as they happen",
  usage: "[key]",
  argumentsMin: 0,
  argumentsMax: 1,
  takesBytes: true,
  keyArguments: 1,
  flags: [
    ...rangeFlags,
    { name: "from", value: "N", summary: "begin with the changes of revision N (default: the next change)" },
    { name: "type", value: "TYPE,...", summary: "only these types of change: put, delete, expired" },
    { name: "previous", summary: "also print the value that the key had before" },
    longFlag,
    { name: "limit", value: "N", summary: "end after N changes" },
    { name: "wait", summary: "if no server answers at the start, wait for one" },
    { name: "run-timeout", value: "DURATION", summary: "stop a run of the command after this time" },
    {
      name: "exec",
      value: "COMMAND...",
      takesProgram: true,
      summary: "run the rest of the line for each change",
    },
    {
      name: "settle",
      value: "DURATION",
      summary: `the quiet time that ends a burst of changes (default: ${defaultSettleMs}ms)`,
    },
    {
      name: "on-change",
      value: "COMMAND...",
      takesProgram: true,
      summary: "run the rest of the line at the start, and after each burst",
    },
  ],
  details: [
    "Prints one line for each change: the revision, put, delete or expired, the key, and the value. --previous adds a",
    "fifth field. Without a key or a range, all keys are watched. When a server fails, the watch goes on at another",
    "one, and no change is missed or repeated. --timeout limits only the start.",
    "",
    "--long adds the time and the user after the revision.",
    "",
    "--exec runs a command without a shell, for one change after the other. The command gets the value on stdin, and",
    "KVRAFT_KEY, KVRAFT_TYPE and KVRAFT_REVISION in its environment. When it fails, the watch says so and goes on.",
    "",
    "--on-change prints no changes. It runs a command without a shell, with KVRAFT_REVISION, and never twice at once.",
    "Steady writes delay a run by at most ten times --settle. A run that fails is repeated after 1 s, and then ever more",
    "slowly, up to a minute. When the history has lost changes, the command runs, and the watch goes on.",
    "",
    "A run that lasts 30 s gives a warning. One that --run-timeout stops has failed. The command inherits the environment,",
    "but no flags: name the servers in KVRAFT_ENDPOINTS.",
    "",
    "Exit status:",
    "  0    Ctrl-C or --limit has ended the watch",
    "  3    no server answered at the start, without --wait",
    "  4    the next changes are not kept any more; stderr names the oldest revision for --from",
    "  4    the cluster is fenced, or is a standby that has halted; stderr names the cause",
    "  126  the command cannot be started; 127 if it was not found",
  ].join("\n"),
  examples: [
    "kvraft watch greeting",
    "kvraft watch --prefix user/ --from 120 -o json",
    "kvraft watch settings --type put --exec sh -c 'cat > settings.txt'",
    "kvraft watch --prefix web/ --wait --run-timeout 1m --on-change ./reload.sh",
  ],
  run: async (context, call): Promise<number> => {
    const options = optionsOf(call);
    const limit = numberFlag(call, "limit", watchCommand) ?? Number.POSITIVE_INFINITY;
    const settleMs = settleMsOf(call);
    const runTimeoutMs = runTimeoutMsOf(call);
    const program =
      call.program &&
      new EventProgram(call.program, context.stderr, call.settings.encoding, new BunClock(), runTimeoutMs);
    const problem = program?.check();
    if (problem !== undefined) return problem;
    for (const warning of watchWarnings(context, call)) tellWarning(context, warning);
    return withClient(context, call.settings, async (client) => {
      const lines = new DelayLines(context.stderr);
      try {
        return await untilInterrupted(context, (signal) => {
          const watched = { ...options, onDelay: lines.onDelay, [onCause]: lines.onCause, signal };
          const watch = () =>
            settleMs === undefined
              ? printEvents(context, call, client.watch(watched), limit, program)
              : runOnChange(client, watched, program!, settleMs);
          return call.flags.has("wait") ? waitingForServers(context.stderr, signal, watch) : watch();
        });
      } catch (error) {
        if (!(error instanceof Interruption))
          return await failWithReadableKeys(context, call.settings, client, error);
        return error.status === exitStatus.interrupted ? exitStatus.done : error.status;
      } finally {
        await program?.stop();
      }
    });
  },
});

type WatchCall = CallOf<typeof watchCommand>;

/** Returns the value of --settle in ms, or undefined without --on-change. Throws a UsageError for conflicting flags. */
function settleMsOf({ flags }: WatchCall): number | undefined {
  if (!flags.has("on-change")) {
    if (flags.has("settle"))
      throw usageError("--settle is for --on-change; add that, or leave it out", watchCommand);
    return undefined;
  }
  const useless = (["from", "previous", "long", "limit"] as const).find((name) => flags.has(name));
  if (useless !== undefined)
    throw usageError(
      `--on-change does not run for single changes; leave out --${useless}, or use --exec`,
      watchCommand,
    );
  const wanted = "a duration up to 1h with its unit, like 500ms";
  const parse = (text: string): number | undefined => durationWithUnit(text, { max: settleMsMax });
  return parsedFlag({ flags }, "settle", watchCommand, wanted, parse) ?? defaultSettleMs;
}

function runTimeoutMsOf({ flags, program }: WatchCall): number | undefined {
  if (flags.has("run-timeout") && program === undefined)
    throw usageError("--run-timeout is for --on-change and --exec; write it before them", watchCommand);
  const wanted = "a duration up to 24h with its unit, like 1m";
  const parse = (text: string): number | undefined =>
    durationWithUnit(text, { min: 1, max: runTimeoutMsMax });
  return parsedFlag({ flags }, "run-timeout", watchCommand, wanted, parse);
}

function optionsOf(call: WatchCall): WatchOptions {
  const from = numberFlag(call, "from", watchCommand);
  const names = call.flags.get("type")?.toString().split(",") ?? eventKinds;
  const types = names.map((name) => {
    const type = eventKinds.find((kind) => kind === name);
    if (type !== undefined) return type;
    throw usageError(
      `--type has ${JSON.stringify(name)}, must be some of ${eventKinds.join(",")}`,
      watchCommand,
    );
  });
  return {
    ...keysOf(call),
    ...(from !== undefined && { from }),
    types,
    previous: call.flags.has("previous"),
    authors: call.flags.has("long"),
  };
}

function keysOf(call: WatchCall): WatchOptions {
  const [key] = call.positionals;
  const flag = rangeFlags.find(({ name }) => call.flags.has(name));
  if (key !== undefined && flag !== undefined)
    throw usageError(`watch found a key and --${flag.name}; give only one of them`, watchCommand);
  if (key !== undefined) return { key: decodeArgument(key, call.settings.encoding, "key") };
  const range = rangeOfFlags(call, watchCommand);
  if (range.end === undefined || compareBytes(range.start, range.end) < 0) return rangeOptions(range);
  throw usageError("The range is empty; wanted --start before --end, and both within --prefix", watchCommand);
}

/** Prints up to `limit` events of the watch, and runs the --exec program for each. Returns the exit status. */
async function printEvents(
  { stdout, stderr }: Context,
  { settings, flags }: WatchCall,
  watch: Watch,
  limit: number,
  program: EventProgram | undefined,
): Promise<number> {
  const from = (await watch.started) + 1;
  if (stderr.isTerminal) stderr.write(`watching from revision ${from}; Ctrl-C ends the watch\n`);
  // Ask the server for its current revision, so that the loop below can warn if --from is in the future.
  watch.requestProgress();
  const lines = new LineWriter(stdout);
  let left = limit;
  for await (const { revision, events } of watch) {
    if (revision < from - 1)
      stderr.write(`kvraft: the server has revision ${revision}; the watch waits for revision ${from}\n`);
    for (const event of events) {
      writeEvent(lines, event, settings, flags.has("long"));
      await lines.endLine();
      if (!(await lines.flush())) return exitStatus.done;
      const result = await program?.runForEvent(event);
      if (typeof result === "number") return result;
      if (--left === 0) return exitStatus.done;
    }
  }
  return exitStatus.done;
}

function writeEvent(lines: LineWriter, event: WatchEvent, settings: Settings, isLong: boolean): void {
  const { type, revision, key, record, previous } = event;
  if (settings.format === "json") return lines.text(jsonText(eventJson(event, settings.encoding)));
  lines.text(`${revision}`);
  if (isLong) writeOrigin(lines, event);
  lines.text(type);
  writeField(lines, key, settings);
  if (record !== undefined) writeField(lines, record.value, settings);
  if (previous === undefined) return;
  if (record === undefined) lines.text("");
  writeField(lines, previous.value, settings);
}
