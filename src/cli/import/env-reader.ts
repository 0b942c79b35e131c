/**
 * Reads a .env file, which has no specification. Where programs differ, this follows shells and Docker Compose:
 *
 *     line  := ("export" blank)? name "=" value (blank "#" comment)?
 *     value := plain text | 'literal text' | `literal text` | "text with \n \r \t \" \\ \$"
 *
 * Text in quotes may have several lines. As in a shell, literal text goes on after '\'' (a quote) and '' (nothing).
 */
import type { Bytes } from "../../lib/bytes.ts";
import { BoundedStringBuilder, replaceEscapes } from "./bounded-string-builder.ts";
import { damaged, type ImportEntry, MalformedLine, type Reading } from "./reading.ts";
import { textBytes } from "./record.ts";
import { textLines } from "./text-lines.ts";

export const assignment = /^\s*(?:export\s+)?([^\s="',;#]+)\s*=/;
const escapes: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t" };

export async function* envEntries(
  chunks: AsyncIterable<Bytes>,
  reading: Reading,
): AsyncGenerator<ImportEntry> {
  const lines = textLines(chunks, reading);
  for await (const first of lines) {
    if (/^\s*(#|$)/.test(first)) continue;
    const line = reading.lineCount;
    const [start, name] = assignment.exec(first) ?? [""];
    const rest = first.slice(start.length);
    const quote = name === undefined ? undefined : /^\s*(["'`])/.exec(rest)?.[1];
    const written = new BoundedStringBuilder();
    let after = "";
    if (quote === undefined) written.add(rest.split(/\s#/, 1)[0]!.trim());
    else after = await quoted(rest.trimStart().slice(1), quote, lines, line, written);
    while (quote === "'" && /^(\\')?'/.test(after)) {
      const hasQuote = after.startsWith("\\");
      if (hasQuote) written.add("'");
      after = await quoted(after.slice(hasQuote ? 3 : 1), quote, lines, line, written);
    }
    const read = () => {
      // The messages quote nothing, because these files hold secrets.
      if (name === undefined) throw damaged("wanted NAME=value, or a comment that begins with #");
      if (!/^\s*(#|$)/.test(after)) throw damaged(`found more text after the closing quote ${quote}`);
      const text = written.text();
      if (
        quote === undefined &&
        reading.options.format === undefined &&
        /\\([\\:=#! ]|u[\da-f]{4}|$)/i.test(text)
      )
        reading.warn(
          line,
          "a backslash is stored as it is written; give --format properties for Java's escapes, or --format env",
        );
      if (quote !== "'" && /(?<!\\)\$[{(A-Z_]/.test(text))
        reading.warn(
          line,
          "a variable such as $HOME is stored as it is written; single quotes say that this is meant",
        );
      const value =
        quote === '"' ? replaceEscapes(text, /\\([nrt"\\$])/g, (mark) => escapes[mark] ?? mark) : text;
      return { type: "put", key: textBytes(name, "key"), value: textBytes(value, "value") } as const;
    };
    yield { line, bytes: written.length, read };
  }
}

/** Adds the text up to the closing quote to `written`, and returns the rest of that line. */
async function quoted(
  first: string,
  quote: string,
  lines: AsyncIterator<string>,
  line: number,
  written: BoundedStringBuilder,
): Promise<string> {
  for (let next: string | undefined = first; next !== undefined; next = (await lines.next()).value) {
    let at = 0;
    while (at < next.length && next[at] !== quote) at += quote === '"' && next[at] === "\\" ? 2 : 1;
    written.add(next.slice(0, at));
    if (at < next.length) return next.slice(at + 1);
    written.add("\n");
  }
  throw new MalformedLine(line, `the quote ${quote} is not closed`);
}
