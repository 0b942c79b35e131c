/** Reads a .properties file as `java.util.Properties.load(Reader)` does. */

import type { Bytes } from "../../lib/bytes.ts";
import { BoundedStringBuilder, replaceEscapes } from "./bounded-string-builder.ts";
import {
  damaged,
  type ImportEntry,
  type ImportedPut,
  type Reading,
  SpringDocuments,
  springCondition,
} from "./reading.ts";
import { textBytes } from "./record.ts";
import { textLines } from "./text-lines.ts";

const escapes: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", f: "\f" };

export async function* propertiesEntries(
  chunks: AsyncIterable<Bytes>,
  reading: Reading,
): AsyncGenerator<ImportEntry> {
  let [joined, line] = [new BoundedStringBuilder(), 0];
  const documents = new SpringDocuments(reading);
  for await (const given of textLines(chunks, reading))
    for (const indented of given.split("\r")) {
      const text = indented.replace(/^[ \t\f]+/, "");
      if (joined.length === 0) {
        if (/^[#!]---\s*$/.test(indented)) documents.endDocument();
        if (/^([#!]|$)/.test(text)) continue;
        line = reading.lineCount;
        documents.addMember(line, springCondition.test(text.split(/[=:\s]/, 1)[0]!));
      }
      let goesOn = false;
      for (let at = text.length - 1; text[at] === "\\"; at--) goesOn = !goesOn;
      joined.add(goesOn ? text.slice(0, -1) : text);
      if (goesOn) continue;
      yield entryOf(joined, line, reading);
      joined = new BoundedStringBuilder();
    }
  if (joined.length > 0) yield entryOf(joined, line, reading);
}

function entryOf(joined: BoundedStringBuilder, line: number, reading: Reading): ImportEntry {
  const read = (): ImportedPut => {
    const text = joined.text();
    let end = 0;
    while (end < text.length && !"=: \t\f".includes(text[end]!)) end += text[end] === "\\" ? 2 : 1;
    const [key, value] = [text.slice(0, end), text.slice(end).replace(/^[ \t\f]*[=:]?[ \t\f]*/, "")];
    if (/^(["']).*\1$/.test(value) && !reading.allows("quotes"))
      throw damaged(
        "Java reads the quotes around the value as data; give --allow quotes to store them, or --format env to remove them",
      );
    return {
      type: "put",
      key: textBytes(unescaped(key), "key"),
      value: textBytes(unescaped(value), "value"),
    };
  };
  return { line, bytes: joined.length, read };
}

function unescaped(text: string): string {
  return replaceEscapes(text, /\\(u[\da-fA-F]{4}|.)/gs, (mark) => {
    if (mark === "u") throw damaged("found \\u without four hexadecimal digits; write a backslash as \\\\");
    return mark.length === 1
      ? (escapes[mark] ?? mark)
      : String.fromCharCode(Number.parseInt(mark.slice(1), 16));
  });
}
