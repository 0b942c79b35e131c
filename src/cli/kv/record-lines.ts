import type { KeyRecord } from "../../client/kv-client.ts";
import { type Bytes, toUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { abridged } from "../../lib/text.ts";
import { recordJson } from "../../protocols/json/records.ts";
import type { ChangeOrigin } from "../../wire/history/origin.ts";
import type { Settings } from "../context.ts";
import type { LineWriter } from "../output/line-writer.ts";
import { encodeText, jsonField, jsonText } from "../output/output.ts";
import { quoteWord } from "../output/quoting.ts";

export const longFlag = { name: "long", summary: "also print the time and the user of each change" } as const;

/** Adds the time and the user of a change, for --long. The time is in a form that --to and --since accept. */
export function writeOrigin(lines: LineWriter, { timeMs, user = "-" }: ChangeOrigin): void {
  lines.text(timeMs === undefined ? "-" : new Date(timeMs).toISOString());
  lines.field(toUtf8(user));
}

/** Writes a key and its value as one line: separated by a tab, or as one JSON object. */
export function printRecord(lines: LineWriter, key: Bytes, record: KeyRecord, settings: Settings): void {
  if (settings.format === "json") return lines.text(jsonText(recordFields(key, record, settings)));
  writeField(lines, key, settings);
  writeField(lines, record.value, settings);
}

/** Writes a line with only the key. `field` is its name in JSON. */
export function writeKey(lines: LineWriter, key: Bytes, settings: Settings, field = "key"): void {
  if (settings.format === "json") lines.text(jsonText(jsonField(field, key, settings.encoding)));
  else writeField(lines, key, settings);
}

/** Adds a key or a value to the current output line: as text, quoted if necessary, or encoded for --hex or --base64. */
export function writeField(lines: LineWriter, bytes: Bytes, { encoding }: Settings): void {
  if (encoding === "bytes") lines.field(bytes);
  else lines.text(encodeText(bytes, encoding));
}

/** Adds a key and perhaps its value for `list -0`. Throws a KvraftError for a zero byte, which would split a field. */
export function writeUnquoted(lines: LineWriter, fields: readonly Bytes[], { encoding }: Settings): void {
  if (encoding === "bytes" && fields.some((field) => field.includes(0)))
    throw new KvraftError("INVALID_ARGUMENT", {
      action: `list ${abridged(quoteWord(fields[0]!))} with -0`,
      problem: `${fields[0]!.includes(0) ? "the key" : "its value"} has a zero byte`,
      advice: "use --hex, --base64 or -o json",
    });
  for (const field of fields) lines.raw(encoding === "bytes" ? field : toUtf8(encodeText(field, encoding)));
}

/** Returns the JSON object for a key, its value and its metadata. All commands print this format, and `import` reads it. */
export function recordFields(key: Bytes, record: KeyRecord, { encoding }: Settings): Record<string, unknown> {
  return recordJson(key, record, encoding);
}
