import { type Bytes, fromUtf8Strict } from "../../lib/bytes.ts";
import { readLines } from "../input.ts";
import { MalformedLine, notUtf8, type Reading } from "./reading.ts";

/** Yields the lines of a file that must be text. Meanwhile `reading.lineCount` is the number of the line. */
export async function* textLines(chunks: AsyncIterable<Bytes>, reading: Reading): AsyncGenerator<string> {
  for await (const bytes of readLines(chunks)) {
    const text = fromUtf8Strict(bytes);
    reading.lineCount++;
    if (text === undefined) throw new MalformedLine(reading.lineCount, notUtf8);
    // Joined files have byte order marks inside.
    yield text.startsWith("\ufeff") ? text.slice(1) : text;
  }
}
