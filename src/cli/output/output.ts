import { RequestSize } from "../../client/request-size.ts";
import { fromBase64 } from "../../lib/base64.ts";
import { type Bytes, fromHex, fromUtf8, toHex } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { abridged, withoutControls } from "../../lib/text.ts";
import { digitsWanted } from "../../protocols/json/byte-fields.ts";
import { bytesOfArgument } from "../argument-bytes.ts";
import type { Context, Encoding, Settings } from "../context.ts";

/**
 * Decodes a key or a value from a command-line argument. Throws a KvraftError (USAGE) if the hexadecimal or base64 digits
 * are invalid. Also throws if the argument is not valid UTF-8 and the operating system gives no access to its raw bytes.
 */
export function decodeArgument(text: string, encoding: Encoding, what: string): Bytes {
  if (encoding === "bytes") return plainBytes(text, what);
  const bytes = encoding === "hex" ? fromHex(text) : fromBase64(text);
  if (bytes !== undefined) return bytes;
  const shown = JSON.stringify(abridged(text));
  throw new KvraftError(
    "USAGE",
    `Cannot read the ${what} ${shown} with --${encoding}: wanted ${digitsWanted[encoding]}`,
  );
}

function plainBytes(text: string, what: string): Bytes {
  const bytes = bytesOfArgument(text);
  if (bytes !== undefined) return bytes;
  throw new KvraftError(
    "USAGE",
    `Cannot read the ${what}: it is not valid UTF-8 text, and this system does not show kvraft its exact bytes; ` +
      `write the ${what} in digits with --hex or --base64` +
      (what === "value" ? ", or send it to stdin" : ""),
  );
}

/** Decodes a value of a file or stdin, and may overwrite `content`. With --hex or --base64, white space is ignored. */
export function decodeContent(content: Bytes, encoding: Encoding, what: string): Bytes {
  const kept = encoding === "bytes" ? content : dropBlanks(content);
  new RequestSize("The value").add(kept.length, encoding);
  return encoding === "bytes" ? kept : decodeArgument(fromUtf8(kept).replaceAll(/\s+/g, ""), encoding, what);
}

/** Removes the white space of ASCII in place. A regular expression would need far more memory than the text. */
function dropBlanks(bytes: Bytes): Bytes {
  let length = 0;
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at]!;
    if (byte !== 0x20 && (byte < 0x09 || byte > 0x0d)) bytes[length++] = byte;
  }
  return bytes.subarray(0, length);
}

/** Returns a key or a value as it is printed: as its bytes, or as hexadecimal or base64 digits. */
export function encodeOutput(bytes: Bytes, encoding: Encoding): string | Bytes {
  return encoding === "bytes" ? bytes : encodeText(bytes, encoding);
}

export function encodeText(bytes: Bytes, encoding: "hex" | "base64"): string {
  return encoding === "hex" ? toHex(bytes) : toBase64(bytes);
}

export { jsonField } from "../../protocols/json/records.ts";

/** Returns the object as JSON, without any character that could control a terminal. */
export function jsonText(object: unknown): string {
  return withoutControls(JSON.stringify(object));
}

export function jsonLine(object: unknown): string {
  return `${jsonText(object)}\n`;
}

/**
 * Confirms a successful write by printing `text`, such as "OK". With `-o json`, prints `fields` instead. Prints nothing in a
 * script that is piped into `repl` or `dev`.
 */
export function printDone(
  { stdout, prompt }: Context,
  { format }: Settings,
  text: string,
  fields: Record<string, unknown>,
): void {
  if (prompt?.isForPeople === false) return;
  stdout.write(format === "json" ? jsonLine(fields) : `${text}\n`);
}

function toBase64(bytes: Bytes): string {
  return bytes.toBase64();
}

/** Returns a text like "1 key" or "5 keys". */
export function keysText(count: number): string {
  return count === 1 ? "1 key" : `${count} keys`;
}
