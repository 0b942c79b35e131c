import type { StaleOptions } from "../../client/kv-client.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { jsonField } from "../../protocols/json/records.ts";
import { defineCommand, usageError } from "../args.ts";
import type { CallOf, Client, Context } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { LineWriter, writeLines } from "../output/line-writer.ts";
import { keyNotFound } from "../output/messages.ts";
import { decodeArgument, encodeOutput, jsonLine } from "../output/output.ts";
import { quoteWord, showBytes } from "../output/quoting.ts";
import { withBriefClient, withClient } from "../with-client.ts";
import { decodedTextOf, decodedTreeOf } from "./decoded-value.ts";
import { waitMsOf } from "./lifetime-flags.ts";
import { bytesFlag, numberFlag, prefixFlag, revisionFlag } from "./range-flags.ts";
import { printRecord, recordFields, writeField } from "./record-lines.ts";
import {
  describeAge,
  staleDetails,
  staleFlag,
  staleOptionsOf,
  statusIfTooOld,
  withRange,
} from "./stale-flag.ts";
import { waitForKey } from "./wait-for-key.ts";

export const getCommand = defineCommand({
  name: "get",
  foreignNames: ["mget", "read", "cat", "fetch", "exists", "getall", "lookup"],
  summary: "Print the value of a key, or of several keys",
  usage: "<key>... | --prefix P",
  argumentsMin: 0,
  argumentsMax: Number.POSITIVE_INFINITY,
  takesBytes: true,
  keyArguments: Number.POSITIVE_INFINITY,
  flags: [
    { name: "raw", summary: "print only the bytes: no newline, and no escapes at a terminal" },
    { ...prefixFlag, summary: "print the values of all keys that begin with P" },
    {
      name: "default",
      value: "VALUE",
      summary: "print this value if the key does not exist",
      takesBytes: true,
    },
    { name: "wait", value: "DURATION", summary: "wait at most this long for the key, and for a server" },
    revisionFlag,
    staleFlag,
    { name: "decode", summary: "show a value of Kubernetes as text" },
    { name: "show-secrets", summary: "with --decode, also show the data of a Secret" },
  ],
  details: [
    "For one key, prints the bytes of the value, and a newline. For several keys, prints a line for each, with the key, a",
    "tab and the value, as kvraft list does. All values are from the same moment. At a terminal, a value with control",
    "characters stands in quotes, with escapes.",
    "",
    "With -o json, prints one object for each key, with these fields:",
    "",
    "  key, value         or keyBase64, valueBase64 when the bytes are not UTF-8 text",
    "  created, modified  the revisions of the first and the last version of the value",
    "  count              the number of versions",
    "",
    "--default and --wait are for one key. With --default, a missing key gives the status 0, but an outage stays an error,",
    "and -o json has the field isDefault in place of the revisions. With both, the default is printed after the wait.",
    "",
    ...staleDetails,
    "For one key, -o json has the age in the field ageMs.",
    "",
    "With --decode, an object of Kubernetes is a tree of fields, which cannot be written back. With -o json, the field",
    "decoded has the tree, in place of the value. Other values are printed as text, or else as hex.",
    "",
    "Exit status:",
    "  0  all keys exist",
    '  1  a key does not exist; stderr says "key not found"',
    "  1  with --stale=AGE, no server had an answer that was new enough",
    "  3  no leader answered; with --wait, at the end of that time",
    "  4  with --revision, this revision is not kept any more, or is not there yet",
  ].join("\n"),
  examples: [
    "kvraft get greeting",
    "kvraft get alice bob",
    "kvraft get app/port --default 8080",
    "kvraft get app/ready --wait 30s",
    "kvraft get --raw photo > photo.jpg",
    "kvraft get -o json greeting",
    "kvraft get --revision 120 greeting",
    "kvraft get --stale=5s greeting",
    "kvraft get --decode /registry/pods/default/web",
  ],
  run: async (context, call): Promise<number> => {
    const { positionals, settings } = call;
    const keys = positionals.map((text) => decodeArgument(text, settings.encoding, "key"));
    const prefix = bytesFlag(call, "prefix");
    checkFlags(call);
    const revision = numberFlag(call, "revision", getCommand);
    const at = revision === undefined ? {} : { revision };
    if (prefix !== undefined)
      return withRange(context, call, getCommand, { prefix, ...at }, (client, range) =>
        printValues(context, client, call, range),
      );
    const stale = staleOptionsOf(call, getCommand);
    const waitMs = waitMsOf(call, getCommand);
    const open = waitMs === undefined ? withBriefClient : withClient;
    return open(context, settings, async (client, { timeoutMs }) => {
      if (keys.length > 1) return printRecords(context, client, call, keys, at);
      if (waitMs !== undefined)
        return printFound(context, call, keys[0]!, await waitForKey(client, keys[0]!, waitMs, timeoutMs));
      return stale === undefined
        ? printOne(context, client, call, keys[0]!, at)
        : printStale(context, client, call, keys[0]!, stale);
    });
  },
});

type GetCall = CallOf<typeof getCommand>;

/** Throws a UsageError when some of the flags and arguments do not fit together. */
function checkFlags(call: GetCall): void {
  const { flags } = call;
  const count = call.positionals.length;
  if (count === 0 && !flags.has("prefix")) throw usageError("get needs a key, or --prefix P", getCommand);
  if (count > 0 && flags.has("prefix"))
    throw usageError("get found a key and --prefix; give only one of them", getCommand);
  const single = (["raw", "default", "wait"] as const).find((name) => flags.has(name));
  if (single !== undefined && count !== 1)
    throw usageError(`--${single} works with one key, found ${count === 0 ? "--prefix" : count}`, getCommand);
  const past = (["stale", "revision"] as const).find((name) => flags.has(name));
  if (flags.has("wait") && past !== undefined)
    throw usageError(`--wait and --${past} cannot be used together`, getCommand);
  // A malformed default must not stay unnoticed until the key is missing.
  bytesFlag(call, "default");
  if (flags.has("stale") && count > 1)
    throw usageError(`--stale works with one key or with --prefix, found ${count} keys`, getCommand);
  if (flags.has("decode") && flags.has("raw"))
    throw usageError("--decode and --raw cannot be used together", getCommand);
  if (flags.has("show-secrets") && !flags.has("decode"))
    throw usageError("--show-secrets needs --decode; without it, get hides nothing", getCommand);
  if (flags.has("stale") && flags.has("revision") && count === 1)
    throw usageError("--stale and --revision cannot be used together for one key", getCommand);
}

interface AtRevision {
  readonly revision?: number;
}

async function printOne(
  context: Context,
  client: Client,
  call: GetCall,
  key: Bytes,
  at: AtRevision,
): Promise<number> {
  if (call.settings.format === "json") return printFound(context, call, key, await client.getRecord(key, at));
  const value = await client.getBytes(key, at);
  if (value === undefined) return printMissing(context, call, key);
  printValue(context, call, value);
  return exitStatus.done;
}

/** `more` has further fields for -o json. */
function printFound(
  context: Context,
  call: GetCall,
  key: Bytes,
  record: PrintedRecord | undefined,
  more = {},
): number {
  if (record === undefined) return printMissing(context, call, key, more);
  if (call.settings.format === "json")
    context.stdout.write(jsonLine({ ...fieldsOf(call, key, record), ...more }));
  else printValue(context, call, record.value);
  return exitStatus.done;
}

function printMissing(context: Context, call: GetCall, key: Bytes, more = {}): number {
  const value = bytesFlag(call, "default");
  if (value === undefined) return keyNotFound(context, key);
  const { format, encoding } = call.settings;
  const fields = {
    ...jsonField("key", key, encoding),
    ...jsonField("value", value, encoding),
    isDefault: true,
  };
  if (format === "json") context.stdout.write(jsonLine({ ...fields, ...more }));
  else printValue(context, call, value);
  return exitStatus.done;
}

type PrintedRecord = Parameters<typeof recordFields>[1] & { readonly value: Bytes };

function fieldsOf(call: GetCall, key: Bytes, record: PrintedRecord): object {
  const fields = recordFields(key, record, call.settings);
  const decoded = decodedTreeOf(call, record.value);
  if (decoded === undefined) return fields;
  // Omit the raw value beside the decoded one, because it would reveal the content of a Kubernetes Secret.
  return {
    ...Object.fromEntries(Object.entries(fields).filter(([name]) => !name.startsWith("value"))),
    decoded,
  };
}

/** Prints one of several decoded values. */
function printDocument(lines: LineWriter, call: GetCall, key: Bytes, record: PrintedRecord): void {
  if (call.settings.format === "json") lines.text(jsonLine(fieldsOf(call, key, record)).trimEnd());
  else lines.text(`--- # ${quoteWord(key)}\n${decodedTextOf(call, record.value)}`);
}

function printValue({ stdout, prompt }: Context, call: GetCall, value: Bytes): void {
  const { settings, flags } = call;
  if (flags.has("decode")) return stdout.write(`${decodedTextOf(call, value)}\n`);
  // Escape the value if a person reads the output. Raw control characters could, for example, clear the screen.
  const isShown =
    (stdout.isTerminal || prompt?.isForPeople) && settings.encoding === "bytes" && !flags.has("raw");
  stdout.write(isShown ? showBytes(value) : encodeOutput(value, settings.encoding));
  if (!flags.has("raw")) stdout.write("\n");
}

async function printRecords(
  context: Context,
  client: Client,
  call: GetCall,
  keys: readonly Bytes[],
  at: AtRevision,
): Promise<number> {
  const records = await client.getMany(keys, at);
  const lines = new LineWriter(context.stdout);
  for (const [index, record] of records.entries()) {
    if (record === undefined) continue;
    if (call.flags.has("decode")) printDocument(lines, call, keys[index]!, record);
    else printRecord(lines, keys[index]!, record, call.settings);
    await lines.endLine();
  }
  await lines.flush();
  const missing = keys.filter((_, index) => records[index] === undefined);
  for (const key of missing) keyNotFound(context, key, quoteWord(key));
  return missing.length > 0 ? exitStatus.negative : exitStatus.done;
}

async function printValues(
  context: Context,
  client: Client,
  call: GetCall,
  range: AtRevision & { readonly prefix: Bytes },
): Promise<number> {
  await writeLines(context.stdout, client.scan(range), (lines, record) => {
    if (call.flags.has("decode")) printDocument(lines, call, record.key, record);
    else if (call.settings.format === "json") printRecord(lines, record.key, record, call.settings);
    else writeField(lines, record.value, call.settings);
  });
  return exitStatus.done;
}

/**
 * Runs `get --stale`, which reads from any server, even one that lags behind the leader. Prints the value to stdout. On
 * stderr, it says how old the value may be.
 */
async function printStale(
  context: Context,
  client: Client,
  call: GetCall,
  key: Bytes,
  options: StaleOptions,
): Promise<number> {
  try {
    const { value: record, ageMs } = await client.getStale(key, options);
    context.stderr.write(`${describeAge(ageMs)}\n`);
    return printFound(context, call, key, record, { ageMs: ageMs ?? null });
  } catch (error) {
    return statusIfTooOld(context, error);
  }
}
