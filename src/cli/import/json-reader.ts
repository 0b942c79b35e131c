/** Reads JSON: lines of records, arrays of records, etcd's answer to a get, and objects with a member for each key. */
import { KVError } from "../../client/kv-error.ts";
import { jsonValuesMax, measureJson, requestDigitsMax } from "../../client/request-size.ts";
import { type Bytes, fromUtf8, fromUtf8Strict } from "../../lib/bytes.ts";
import { messageOf } from "../../lib/error.ts";
import { orUndefined } from "../../lib/or-undefined.ts";
import { abridged } from "../../lib/text.ts";
import { compactJson, endOfBlanks, endOfValue, memberOf } from "../../protocols/json/value-bytes.ts";
import { readLines } from "../input.ts";
import { jsonText } from "../output/output.ts";
import { JsonWindow } from "./json-window.ts";
import { leafEntries, needsMapping, openJson } from "./nested.ts";
import {
  damaged,
  flatExportAdvice,
  type ImportEntry,
  MalformedLine,
  notUtf8,
  type Reading,
} from "./reading.ts";
import {
  base64KindOf,
  DroppedField,
  type Fields,
  isKeyField,
  isValueField,
  mayBeConsul,
  originOf,
  putOfAny,
  textBytes,
  wantedRecord,
} from "./record.ts";

/** Up to this length, a value cannot take much memory, and is parsed at once. */
const shortBytesMax = 256 * 1024;
/** How far the reader looks into a JSON object to see if it is a record. If not, each of its members becomes a key. */
const [aheadMembersMax, aheadBytesMax] = [2_000, 32 * 1024 * 1024];
/** How many records of an array are examined to see if it is a file of Consul. */
const aheadRecordsMax = 1_000;
const [heldLinesMax, heldBytesMax] = [500, 512 * 1024];
const etcdMembers = ["header", "kvs", "more", "count"];

/** Reads a record from each line. A corrupt line spoils no other, so --from can pass over it. */
export async function* jsonLines(
  chunks: AsyncIterable<Bytes>,
  reading: Reading,
  first = 1,
): AsyncGenerator<ImportEntry> {
  let line = first - 1;
  reading.isJsonLines = true;
  const lines = readLines(chunks, first);
  for await (const text of reading.options.format === undefined ? unlessConsul(lines, first) : lines) {
    line++;
    // Joining two files can put two records on a line.
    for (let at = endOfBlanks(text, 0); at < text.length;) {
      const end = (text[at] === 0x7b && endOfValue(text, at)) || text.length;
      const next = endOfBlanks(text, end + Number(text[end] === 0x2c));
      const isCut = next === text.length || text[next] === 0x7b;
      yield recordEntry(text.subarray(at, isCut ? end : text.length), reading, line, true);
      at = isCut ? next : text.length;
    }
  }
  reading.lineCount = line;
}

/** Does for lines what `isUnmarkedConsul` does for an array. It holds back no more than the first batch would. */
async function* unlessConsul(lines: AsyncIterable<Bytes>, first: number): AsyncGenerator<Bytes> {
  let held: Bytes[] | undefined = [];
  let [bytes, hasText] = [0, false];
  for await (const text of lines) {
    if (held === undefined) {
      yield text;
      continue;
    }
    held.push(text.slice());
    if (endOfBlanks(text, 0) === text.length) continue;
    const fields = orUndefined(() => parse(text, wantedRecord) as Fields);
    const isBare = fields && Object.keys(fields).every((name) => /^(key|value)$/i.test(name));
    const kind = isBare ? base64KindOf(fields) : undefined;
    hasText ||= kind === "text";
    bytes += text.length;
    if (kind !== undefined && held.length < heldLinesMax && bytes < heldBytesMax) continue;
    if (kind !== undefined && hasText) break;
    yield* held;
    held = undefined;
  }
  if (held !== undefined && hasText) throw new MalformedLine(first, mayBeConsul);
  yield* held ?? [];
}

export async function* jsonEntries(
  chunks: AsyncIterable<Bytes>,
  reading: Reading,
): AsyncGenerator<ImportEntry> {
  const window = new JsonWindow(chunks);
  let shape: Shape | undefined;
  for (let next = await window.next(); next !== ""; next = await window.next()) {
    if (next === "[" && reading.options.isNested) throw needsMapping(window.line);
    if (next === "[") {
      if (reading.options.format === undefined && (await isUnmarkedConsul(window)))
        throw new MalformedLine(window.line, mayBeConsul);
      yield* items(window, reading);
    } else if (next === "," && shape === "record") window.take(1);
    else if (next !== "{" || shape === "keys")
      throw unexpected(window, shape ? "the end of the file" : '"{" or "["');
    else {
      if (shape !== "record") shape = await shapeOf(window, reading);
      if (shape === "lines") return yield* jsonLines(window.rest(), reading, window.line);
      if (shape === "record") yield await nextRecord(window, reading);
      else yield* shape === "etcd" ? etcdAnswer(window, reading) : keys(window, reading);
    }
  }
  reading.lineCount = window.line;
}

type Shape = "lines" | "record" | "etcd" | "keys";

/** Looks at the object that comes next, and takes nothing. */
async function shapeOf(window: JsonWindow, { options: { format, isNested } }: Reading): Promise<Shape> {
  if (isNested) return "keys";
  const names: string[] = [];
  let at = await window.afterBlanks(1);
  let hasField = false;
  while (window.at(at) === '"') {
    if (hasField ? names.length > jsonValuesMax : names.length === aheadMembersMax || at > aheadBytesMax)
      break;
    const nameEnd = await window.afterValue(at);
    const name = nameIn(window.bytes.subarray(at, nameEnd)) ?? "";
    names.push(name);
    hasField ||= isKeyField(name) || isValueField(name);
    const start = await window.afterBlanks((await window.afterBlanks(nameEnd)) + 1);
    const mayBeEtcd =
      (format ?? "etcd") === "etcd" &&
      names.length <= etcdMembers.length &&
      names.every((name) => etcdMembers.includes(name));
    if (mayBeEtcd && (await isOfEtcd(window, name, start))) return "etcd";
    at = await window.afterBlanks(await window.afterValue(start));
    if (window.at(at) === ",") at = await window.afterBlanks(at + 1);
  }
  const isClosed = window.at(at) === "}";
  const object = window.bytes.subarray(0, at + 1);
  const records = object.includes(0x0a) && isClosed ? "record" : "lines";
  if (format !== undefined && format !== "json") return records;
  if (!hasField) return "keys";
  const isWhole = names.some(isKeyField) && names.some(isValueField);
  if (format === undefined && isWhole && records === "lines" && window.at(at) !== '"') return records;
  const isFollowed = isClosed && ["{", ","].includes(window.at(await window.afterBlanks(at + 1)));
  if (isFollowed) return records;
  if (format === "json" || window.at(at) === '"') return "keys";
  const isExported =
    (isWhole && names.includes("modified")) || originOf(Object.fromEntries(names.map((name) => [name, 0])));
  if (isExported || !isClosed) return records;
  const problem = isWhole
    ? "the object may be one record"
    : `found no field "${names.some(isKeyField) ? "value" : "key"}" of a record`;
  const ways = isWhole ? "give --format kvraft for that, or --format json" : "give --format json";
  throw new MalformedLine(window.line, `${problem}; ${ways} to store each member as a key`);
}

/** Whether this JSON member is the `header` or the `kvs` of etcdctl's output. Only the first item of `kvs` is read. */
async function isOfEtcd(window: JsonWindow, name: string, offset: number): Promise<boolean> {
  if (name !== "header" && (name !== "kvs" || window.at(offset) !== "[")) return false;
  const start = name === "kvs" ? await window.afterBlanks(offset + 1) : offset;
  const end = await window.afterValue(start);
  return /"(cluster_id|raft_term|mod_revision)"/.test(fromUtf8(window.bytes.subarray(start, end)));
}

/**
 * Whether the array that comes next looks like a file for `consul kv import`, which needs no `flags`: all its values are
 * base64, and some decode to text. Takes nothing.
 */
async function isUnmarkedConsul(window: JsonWindow): Promise<boolean> {
  let hasText = false;
  let at = await window.afterBlanks(1);
  for (let count = 0; count < aheadRecordsMax && at < aheadBytesMax && window.at(at) === "{"; count++) {
    const end = await window.afterValue(at);
    const fields = orUndefined(() => parse(window.bytes.subarray(at, end), wantedRecord) as Fields);
    if (fields === undefined) break;
    const kind = originOf(fields) === undefined ? base64KindOf(fields) : "bytes";
    if (kind === undefined) return false;
    hasText ||= kind === "text";
    at = await window.afterBlanks(end);
    if (window.at(at) === ",") at = await window.afterBlanks(at + 1);
  }
  return hasText;
}

async function* items(window: JsonWindow, reading: Reading): AsyncGenerator<ImportEntry> {
  window.take(1);
  while ((await window.next()) !== "]") {
    if (window.at(0) === "") throw unexpected(window, 'a record or "]"');
    yield await nextRecord(window, reading);
    await takeComma(window, "]");
  }
  window.take(1);
}

async function nextRecord(window: JsonWindow, reading: Reading): Promise<ImportEntry> {
  const { line } = window;
  return recordEntry(window.take(await window.afterValue(0)), reading, line, false);
}

/** Yields each member of an object when its value comes next. The caller takes the value and the comma. */
async function* members(window: JsonWindow): AsyncGenerator<{ name: string; line: number }> {
  window.take(1);
  while ((await window.next()) !== "}") {
    const { line } = window;
    const end = await window.afterValue(0);
    const name = nameIn(window.bytes.subarray(0, end));
    if (name === undefined) throw unexpected(window, "a name in double quotes");
    window.take(end);
    if ((await window.next()) !== ":") throw unexpected(window, '":"');
    window.take(1);
    await window.next();
    yield { name, line };
  }
  window.take(1);
}

async function* keys(window: JsonWindow, reading: Reading): AsyncGenerator<ImportEntry> {
  reading.format ??= "json";
  for await (const { name, line } of members(window)) {
    const text = window.take(await window.afterValue(0));
    // Require the comma or the closing brace before using the value, which may otherwise be truncated.
    await takeComma(window, "}");
    if (reading.options.isNested) {
      // --from passes over a corrupt member.
      const json =
        line < reading.options.from ? orUndefined(() => checkedJson(text, line)) : checkedJson(text, line);
      if (json !== undefined) yield* leafEntries([name], json, openJson, reading, line);
      continue;
    }
    const read = () => {
      const value = parse(text, "wanted a JSON value");
      const stored = typeof value === "string" ? value : fromUtf8(compactJson(text));
      return { type: "put", key: textBytes(name, "key"), value: textBytes(stored, "value") } as const;
    };
    yield { line, bytes: text.length, read };
  }
}

function checkedJson(text: Bytes, line: number): Bytes {
  try {
    parse(text, "wanted a JSON value");
    return compactJson(text);
  } catch (error) {
    const isTooLong = error instanceof KVError && error.code === "ErrTooLarge";
    const tooLong = `a top-level member is longer than ${requestDigitsMax / 1024 ** 2}MiB; ${flatExportAdvice}`;
    throw new MalformedLine(line, isTooLong ? tooLong : messageOf(error));
  }
}

async function* etcdAnswer(window: JsonWindow, reading: Reading): AsyncGenerator<ImportEntry> {
  reading.format ??= "etcd";
  let missing = 0;
  for await (const { name, line } of members(window)) {
    if (name === "kvs" && window.at(0) === "[") {
      for await (const entry of items(window, reading)) {
        missing--;
        yield entry;
      }
    } else {
      const text = window.take(await window.afterValue(0));
      if (name === "count") missing += Number(fromUtf8(text).replaceAll('"', ""));
    }
    await takeComma(window, "}");
    if (!etcdMembers.includes(name) && !reading.ignores(name) && line >= reading.options.from)
      throw new MalformedLine(line, new DroppedField(name).message);
  }
  reading.isPartial ||= missing > 0;
  if (missing > 0 && !reading.allows("partial") && window.line >= reading.options.from)
    throw new MalformedLine(
      window.line,
      "the file lacks keys that etcd has counted; export without --limit and --count-only, or give --allow partial",
    );
}

async function takeComma(window: JsonWindow, end: string): Promise<void> {
  const next = await window.next();
  if (next === ",") window.take(1);
  else if (next !== end) throw unexpected(window, `"," or "${end}"`);
}

function unexpected({ bytes, line }: JsonWindow, wanted: string): MalformedLine {
  const [text = ""] = fromUtf8(bytes.subarray(0, 256)).split(/[\r\n]/);
  if (text.includes("\ufffd") && fromUtf8Strict(bytes.subarray(0, endOfValue(bytes, 0))) === undefined)
    return new MalformedLine(line, notUtf8);
  const found = bytes.length === 0 ? "the end of the file" : JSON.stringify(abridged(text));
  return new MalformedLine(line, `not valid JSON: found ${found}, wanted ${wanted}`);
}

function nameIn(text: Bytes): string | undefined {
  return orUndefined(() => (text[0] === 0x22 ? JSON.parse(fromUtf8Strict(text) ?? "") : undefined));
}

function recordEntry(text: Bytes, reading: Reading, line: number, isLine: boolean): ImportEntry {
  const read = () => {
    const fields = parse(text, wantedRecord);
    if (typeof fields !== "object" || fields === null || Array.isArray(fields))
      throw found(text, wantedRecord);
    checkNamesDiffer(text, Object.keys(fields).length);
    const mayBeDocument = isLine && reading.format === undefined;
    try {
      return putOfAny(fields as Fields, reading, isLine, (name) =>
        fromUtf8(memberOf(compactJson(text), name)),
      );
    } catch (error) {
      if (mayBeDocument && error instanceof DroppedField)
        error.message += ". If the object is no record, --format json stores each member as a key";
      throw error;
    }
  };
  return { line, bytes: text.length, read };
}

/** Throws if a record has a field twice, of which JSON.parse keeps the last. */
function checkNamesDiffer(record: Bytes, nameCount: number): void {
  // Count the colons that may follow a name, so that most records need no second pass.
  let colons = 0;
  for (let at = 2; at < record.length; at++)
    if (record[at] === 0x3a && record[at - 1]! <= 0x22 && record[at - 2] !== 0x5c) colons++;
  const members = colons > nameCount ? openJson(compactJson(record)) : [];
  if ("stored" in members || members.length <= nameCount) return;
  const names = new Set<string>();
  const [twice] = members.find(([name]) => names.size === names.add(name).size)!;
  throw damaged(`the record has the field ${jsonText(abridged(twice))} twice; remove one`);
}

function parse(bytes: Bytes, wanted: string): unknown {
  if (bytes.length > shortBytesMax && measureJson(bytes, "The record") > jsonValuesMax)
    throw damaged(
      `found more than ${jsonValuesMax} values in the JSON of one record or top-level member; ${flatExportAdvice}`,
    );
  const text = fromUtf8Strict(bytes);
  if (text === undefined) throw damaged(notUtf8);
  try {
    return JSON.parse(text);
  } catch {}
  try {
    return JSON.parse(fromUtf8(compactJson(bytes)));
  } catch {
    throw found(bytes, wanted);
  }
}

function found(bytes: Bytes, wanted: string): Error {
  return damaged(`found ${JSON.stringify(abridged(fromUtf8(bytes.subarray(0, 256))))}, ${wanted}`);
}
