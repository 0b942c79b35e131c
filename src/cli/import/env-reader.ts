/**
 * Reads a .env file, which has no specification. Where programs differ, this follows shells and Docker Compose:
 *
 *     line  := ("export" blank)? name "=" value (blank "#" comment)?
 *     value := plain text | 'literal text' | `literal text` | "text with \n \r \t \" \\ \$"
 *
 * Text in quotes may have several lines. As in a shell, literal text goes on after '\'' (a quote) and '' (nothing).
 */
import type { Bytes } from "../../lib/bytes.ts";
import { exportFormats } from "../kv/export-formats.ts";
import { BoundedStringBuilder, replaceEscapes } from "./bounded-string-builder.ts";
import { damaged, type ImportEntry, MalformedLine, type Reading } from "./reading.ts";
import { textBytes } from "./record.ts";
import { textLines } from "./text-lines.ts";

export const assignment = /^\s*(?:export\s+)?([^\s="',;#]+)\s*=/;
const escapes: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t" };

/** `isNamed` says that a flag or the file's name has chosen this format, and not only the content. */
export async function* envEntries(
  chunks: AsyncIterable<Bytes>,
  reading: Reading,
  isNamed: boolean,
): AsyncGenerator<ImportEntry> {
  /** An export means each value as it is written. So a doubt counts only once a line shows that the file is no export. */
  let [mayBeExport, doubt]: [boolean, MalformedLine | undefined] = [true, undefined];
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
      const value =
        quote === '"' ? replaceEscapes(text, /\\([nrt"\\$])/g, (mark) => escapes[mark] ?? mark) : text;
      const put = { type: "put", key: textBytes(name, "key"), value: textBytes(value, "value") } as const;
      // Single quotes leave no doubt, and are what both formats of an export usually write.
      if (quote === "'") return put;
      const problem = problemOf(text, quote === undefined && !isNamed, reading);
      if (problem !== undefined && line >= reading.options.from) doubt ??= new MalformedLine(line, problem);
      mayBeExport &&= isExported(name, put.value, `${start}${quote ?? ""}${text}${quote ?? ""}\n`);
      if (doubt !== undefined && !mayBeExport) throw doubt;
      return put;
    };
    yield { line, bytes: written.length, read };
  }
}

function problemOf(text: string, mayBeJava: boolean, reading: Reading): string | undefined {
  if (mayBeJava && /\\([\\:=#! ]|u[\da-f]{4}|$)/i.test(text))
    return "the backslash may be an escape of Java; give --format properties if it is, or --format env to store it";
  if (reading.allows("variables") || !/(?<!\\)\$[{(A-Z_]/.test(text)) return undefined;
  return (
    "a variable such as $HOME is not expanded; expand it first, or put the value in single quotes or give " +
    "--allow variables to store it as it is written"
  );
}

function isExported(name: string, value: Bytes, line: string): boolean {
  const dotenv = exportFormats.get("dotenv")!;
  return dotenv.problemOf(name, value) === undefined && dotenv.entryOf(name, value, undefined) === line;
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
