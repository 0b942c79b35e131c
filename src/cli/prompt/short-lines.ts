import { type Bytes, concatBytes, toUtf8 } from "../../lib/bytes.ts";
import type { Output } from "../context.ts";

/**
 * The interactive prompt cuts each output line after about this many bytes. A line of this length fills half of an 80x25
 * screen.
 */
const lineBytesMax = 1000;

/**
 * Wraps `output` so that each long line is cut, and ends with a note of how many bytes were left out. This also works if a
 * line arrives in several writes.
 */
export function withShortLines(output: Output): Output {
  let [shown, hidden] = [0, 0];
  const shorten = (data: Bytes): Bytes => {
    const parts: Bytes[] = [];
    for (let start = 0; start < data.length;) {
      const lineFeed = data.indexOf(0x0a, start);
      const end = lineFeed === -1 ? data.length : lineFeed;
      let cut = hidden > 0 ? start : Math.min(end, start + lineBytesMax - shown);
      while (cut > start && cut < end && isInsideCharacter(data[cut]!)) cut--;
      parts.push(data.subarray(start, cut));
      [shown, hidden] = [shown + cut - start, hidden + end - cut];
      if (lineFeed === -1) break;
      parts.push(toUtf8(hidden === 0 ? "\n" : `... (${hidden} more bytes; --full prints them)\n`));
      [shown, hidden, start] = [0, 0, end + 1];
    }
    return concatBytes(parts);
  };
  return {
    ...output,
    write: (data) => output.write(shorten(typeof data === "string" ? toUtf8(data) : data)),
    send: (data) => output.send(shorten(data)),
  };
}

function isInsideCharacter(byte: number): boolean {
  return (byte & 0xc0) === 0x80;
}
