import { type Bytes, fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { World } from "./world.ts";

const crlf = (text: string) => text.replaceAll("\n", "\r\n");
const utf16 = (text: string) => Buffer.from(text, "utf16le");

/** Ways in which people save a text. None changes its meaning. */
export const savedForms: readonly [name: string, save: (text: string) => Bytes][] = [
  ["as it is", toUtf8],
  ["CRLF", (text) => toUtf8(crlf(text))],
  ["a byte order mark", (text) => toUtf8(`\ufeff${crlf(text)}`)],
  ["UTF-16", (text) => utf16(`\ufeff${crlf(text)}`)],
  ["UTF-16, big-endian", (text) => utf16(`\ufeff${text}`).swap16()],
  ["blank lines around it", (text) => toUtf8(`\n  \n${text}\n \t\n\n`)],
  ["no last line end", (text) => toUtf8(text.trimEnd())],
];

/** Ways that are refused, with words of the message. */
export const refusedForms: readonly [name: string, save: (text: string) => Bytes, cause: string][] = [
  ["UTF-16 without a mark", utf16, "UTF-16 without a byte order mark"],
  ["big-endian UTF-16 without a mark", (text) => utf16(text).swap16(), "UTF-16 without a byte order mark"],
  ["UTF-32", (text) => utf16(`\ufeff${text}`.replaceAll(/./gs, "$&\0")), "UTF-32"],
  ["a code fence", (text) => toUtf8(`\n\`\`\`text\n${text}\`\`\`\n`), "code fence of Markdown"],
  ["CR", (text) => toUtf8(text.replaceAll("\n", "\r")), "a carriage return alone"],
];

export function inPieces(bytes: Bytes, length: number): Bytes[] {
  return Array.from({ length: Math.ceil(bytes.length / length) }, (_, at) =>
    bytes.subarray(at * length, (at + 1) * length),
  );
}

export function storedIn(world: World): Record<string, string> {
  return Object.fromEntries(
    [...world.client.records].map(([key, { value }]) => [fromUtf8(Buffer.from(key, "hex")), fromUtf8(value)]),
  );
}

/** Imports from stdin, in pieces that cut every token of a small file. */
export async function imported(content: string | Bytes, ...flags: string[]) {
  const world = new World();
  const bytes = typeof content === "string" ? toUtf8(content) : content;
  world.input = inPieces(bytes, bytes.length < 5000 ? 3 : 9973);
  return { ...(await world.run("import", "-", ...flags)), stored: storedIn(world) };
}
