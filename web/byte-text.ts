/**
 * Shows bytes as text. The console holds each key as escaped text: `\\` is a backslash, and `\xff` is one byte. Invisible
 * characters are escaped, so that they cannot disguise a key as another one.
 */
import { kubernetesTitleOf } from "../src/protocols/json/kubernetes/stored-object.ts";

export type Bytes = Uint8Array<ArrayBuffer>;

export const utf8 = (text: string): Bytes => new TextEncoder().encode(text) as Bytes;

/** Returns undefined when the bytes are not UTF-8. */
export function textOf(bytes: Bytes): string | undefined {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

/** Returns the text of a value that has no control characters except tabs and line ends. */
export function plainTextOf(bytes: Bytes): string | undefined {
  const text = textOf(bytes);
  return text === undefined || /[^\P{Cc}\n\r\t]|\r(?!\n)/u.test(text) ? undefined : text;
}

export const byteOrderMark = "\ufeff";

export const withoutByteOrderMark = (text: string): string =>
  text.startsWith(byteOrderMark) ? text.slice(1) : text;

export function hexOf(bytes: Iterable<number>, separator = ""): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(separator);
}

export function parseHex(text: string): Bytes {
  const digits = text.replace(/\s/g, "");
  if (/[^0-9a-f]/i.test(digits) || digits.length % 2 === 1)
    throw new Error("The value must be pairs of hexadecimal digits, such as 00 ff.");
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16));
}

const escapeOf = (part: Iterable<number>): string => `\\x${hexOf(part, "\\x")}`;

/** Escapes the spaces at both ends of a key or of its shown part, where nobody could see them. */
export function withVisibleEnds(text: string): string {
  const start = text.length - text.trimStart().length;
  const end = Math.max(start, text.trimEnd().length);
  const visible = (spaces: string): string => spaces && escapeOf(utf8(spaces));
  return visible(text.slice(0, start)) + text.slice(start, end) + visible(text.slice(end));
}

export const escaped = (bytes: Bytes): string => withVisibleEnds(escapedExceptEnds(bytes));

const lenient = new TextDecoder("utf-8", { ignoreBOM: true });
/** Matches runs of valid UTF-8 (RFC 3629, section 4) in a string that has one character for each byte. */
const validRuns =
  /((?:[^\x80-\xff]|[\xc2-\xdf][\x80-\xbf]|(?:\xe0[\xa0-\xbf]|\xed[\x80-\x9f]|[\xe1-\xec\xee\xef][\x80-\xbf])[\x80-\xbf]|(?:\xf0[\x90-\xbf]|[\xf1-\xf3][\x80-\xbf]|\xf4[\x80-\x8f])[\x80-\xbf]{2})+)/;

/** Leaves the spaces at both ends as a user would type them. */
export function escapedExceptEnds(bytes: Bytes): string {
  const visible = (text: string) =>
    text.replaceAll("\\", "\\\\").replace(/\p{C}/gu, (char) => escapeOf(utf8(char)));
  const text = textOf(bytes);
  if (text !== undefined) return visible(text);
  // The text of a key must begin with the text of its prefix, also if invalid bytes follow that.
  let end = 0;
  return Array.from(bytes, (byte) => String.fromCharCode(byte))
    .join("")
    .split(validRuns)
    .map(({ length }, at) => {
      end += length;
      const part = bytes.subarray(end - length, end);
      return at % 2 === 1 ? visible(lenient.decode(part)) : part.length > 0 ? escapeOf(part) : "";
    })
    .join("");
}

export function unescaped(text: string): Bytes {
  const parts = text.split(/\\(\\|x[0-9a-fA-F]{2})/);
  return Uint8Array.from(
    parts.flatMap((part, at) => [...(at % 2 === 0 || part === "\\" ? utf8(part) : parseHex(part.slice(1)))]),
  );
}

/** Returns a key as a field shows it in which each character stands for itself. Only a key that is no such text stays escaped. */
export function typedFormOf(key: string): string {
  const text = textOf(unescaped(key));
  return text === undefined || /\p{C}/u.test(text) ? key : text;
}

/** Returns the key that a user has typed into a field which began with the typed form of `proposal`. */
export function keyOfTyped(text: string, proposal: string): string {
  const start = typedFormOf(proposal);
  if (!text.startsWith(start)) return escaped(utf8(text));
  return escaped(Uint8Array.of(...unescaped(proposal), ...utf8(text.slice(start.length))));
}

/** Reads a field of the JSON API, which is either text (`key`) or base64 (`keyBase64`). */
export function bytesIn(record: object, field: string): Bytes | undefined {
  const { [field]: text, [`${field}Base64`]: base64 } = record as Record<string, string | undefined>;
  if (base64 !== undefined) return Uint8Array.from(atob(base64), (char) => char.charCodeAt(0));
  return text === undefined ? undefined : utf8(text);
}

export const keyIn = (record: object, field = "key") => escaped(bytesIn(record, field) ?? utf8(""));

const previewBytesMax = 120;
/** Enough base64 for the kind, name and namespace of an object of Kubernetes. */
const decodedCharactersMax = 1024;

/** Returns the start of a record's value as one line. */
export function previewOf(record: object): string {
  const { value = "", valueBase64 } = record as { value?: string; valueBase64?: string };
  // A value may have megabytes, so only its start is decoded.
  const bytes = bytesIn(
    { value: value.slice(0, decodedCharactersMax), valueBase64: valueBase64?.slice(0, decodedCharactersMax) },
    "value",
  )!;
  // In JSON, the kind may come after the data.
  const title = kubernetesTitleOf(value.includes('"Secret"') ? utf8(value) : bytes);
  if (title !== undefined) return title;
  let end = previewBytesMax;
  // Do not cut a character of UTF-8 in two, or a CRLF.
  while (end > previewBytesMax - 3 && (bytes[end] ?? 0) >> 6 === 2) end--;
  if (bytes[end - 1] === 0x0d && bytes[end] === 0x0a) end--;
  const start = bytes.slice(0, end);
  return (plainTextOf(start)?.replace(/\s+/g, " ") ?? escaped(start)) + (bytes.length > end ? "…" : "");
}

/** Names the program behind the key of a lock. The library and the command line write their host and process as its value. */
export function holderOf(record: object): string {
  try {
    const { host, pid, ...others } = JSON.parse((record as { value: string }).value);
    if (typeof host === "string" && Number.isInteger(pid) && Object.keys(others).length === 0)
      return `${previewOf({ value: host })}, process ${pid}`;
  } catch {}
  return previewOf(record);
}

export function hexDump(bytes: Bytes): string {
  return Array.from({ length: Math.ceil(bytes.length / 16) }, (_, line) => {
    const row = bytes.subarray(line * 16, line * 16 + 16);
    const letters = String.fromCharCode(...row).replace(/[^ -~]/g, ".");
    return `${(line * 16).toString(16).padStart(4, "0")}  ${hexOf(row, " ").padEnd(47)}  ${letters}`;
  }).join("\n");
}

/** Deeper JSON is indented no further, because the spaces would grow with the square of the depth. */
const depthMax = 20;

/**
 * Indents JSON, or returns undefined for any other text. Only white space changes: JSON.stringify would round large
 * numbers and drop repeated fields. A byte order mark and the kind of the line ends stay.
 */
export function indentedJson(text: string): string | undefined {
  const json = withoutByteOrderMark(text);
  try {
    JSON.parse(json);
  } catch {
    return undefined;
  }
  const lineEnd = json.includes("\r\n") ? "\r\n" : "\n";
  let depth = 0;
  const newLine = (step: number) => {
    depth += step;
    return `${lineEnd}${"  ".repeat(Math.min(depth, depthMax))}`;
  };
  const indented = json.replace(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") return token + newLine(1);
    if (token === "}" || token === "]") return newLine(-1) + token;
    if (token === ",") return token + newLine(0);
    if (token === ":") return ": ";
    return token[0] === '"' ? token : token.replace(/\s/g, "");
  });
  return json === text ? indented : byteOrderMark + indented;
}
