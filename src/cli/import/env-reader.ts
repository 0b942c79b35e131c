/**
 * Reads a .env file, which has no specification. Where programs differ, this follows shells and Docker Compose:
 *
 *     line  := ("export" blank)? name "=" value (blank "#" comment)?
 *     value := plain text | 'literal text' | `literal text` | "text with \n \r \t \" \\ \$"
 *
 * Text in quotes may have several lines.
 */
import type { Bytes } from "../../lib/bytes.ts";
import { inputBytesMax } from "../input.ts";
import { DamagedLine, damaged, type Entry, type Reading } from "./reading.ts";
import { textBytes } from "./record.ts";
import { textLines } from "./text-lines.ts";

export const assignment = /^\s*(?:export\s+)?([^\s="',;#]+)\s*=/;
const escapes: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t" };

export async function* envEntries(chunks: AsyncIterable<Bytes>, reading: Reading): AsyncGenerator<Entry> {
  const lines = textLines(chunks, reading);
  for await (const first of lines) {
    if (/^\s*(#|$)/.test(first)) continue;
    const line = reading.lineCount;
    const [start, name] = assignment.exec(first) ?? [""];
    const rest = first.slice(start.length);
    const quote = name === undefined ? undefined : /^\s*(["'`])/.exec(rest)?.[1];
    const { text, after } =
      quote === undefined
        ? { text: rest.split(/\s#/, 1)[0]!.trim(), after: "" }
        : await quoted(rest.trimStart().slice(1), quote, lines, line);
    const read = () => {
      // The messages quote nothing, because these files hold secrets.
      if (name === undefined) throw damaged("wanted NAME=value, or a comment that begins with #");
      if (!/^\s*(#|$)/.test(after)) throw damaged(`found more text after the closing quote ${quote}`);
      if (quote !== "'" && /(?<!\\)\$[{(A-Z_]/.test(text))
        reading.warn(
          line,
          "a variable such as $HOME is stored as it is written; single quotes say that this is meant",
        );
      const value =
        quote === '"' ? text.replaceAll(/\\([nrt"\\$])/g, (_, mark: string) => escapes[mark] ?? mark) : text;
      return { type: "put", key: textBytes(name, "key"), value: textBytes(value, "value") } as const;
    };
    yield { line, bytes: text.length, read };
  }
}

/** Returns the text up to the closing quote, and the rest of that line. */
async function quoted(
  first: string,
  quote: string,
  lines: AsyncIterator<string>,
  line: number,
): Promise<{ text: string; after: string }> {
  let text = "";
  for (
    let next: string | undefined = first;
    next !== undefined && text.length < inputBytesMax;
    next = (await lines.next()).value
  ) {
    for (let at = 0; at < next.length; at++) {
      if (next[at] === quote) return { text: text + next.slice(0, at), after: next.slice(at + 1) };
      if (quote === '"' && next[at] === "\\") at++;
    }
    text += `${next}\n`;
  }
  throw new DamagedLine(line, `the quote ${quote} is not closed`);
}
