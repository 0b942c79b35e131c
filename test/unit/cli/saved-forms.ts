import { type Bytes, fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { World } from "./world.ts";

const crlf = (text: string) => text.replaceAll("\n", "\r\n");
const utf16 = (text: string) => Buffer.from(text, "utf16le");

/** Ways in which people save a text. None changes its meaning. */
export const savedForms: readonly [name: string, save: (text: string) => Bytes][] = [
  ["as it is", toUtf8],
  ["CRLF", (text) => toUtf8(crlf(text))],
  ["CR", (text) => toUtf8(text.replaceAll("\n", "\r"))],
  ["a byte order mark", (text) => toUtf8(`\ufeff${crlf(text)}`)],
  ["UTF-16", (text) => utf16(`\ufeff${crlf(text)}`)],
  ["UTF-16 without a mark", utf16],
  ["UTF-16, big-endian", (text) => utf16(`\ufeff${text}`).swap16()],
  ["blank lines around it", (text) => toUtf8(`\n  \n${text}\n \t\n\n`)],
  ["no last line end", (text) => toUtf8(text.trimEnd())],
  ["a code fence", (text) => toUtf8(`\`\`\`text\n${text}\`\`\`\n`)],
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
