import { structuredPatch } from "diff";
import { type Bytes, hexDump, indentedJson, plainTextOf } from "../byte-text.ts";

/** More would make the page slow. */
const comparedBytesMax = 256 * 1024;
const changedLinesMax = 1_000;

/** Returns both values in the best form that shows a difference between them. */
function textsOf(values: readonly Bytes[]): string[] {
  const texts = values.map(plainTextOf);
  if (!texts.every((text) => text !== undefined)) return values.map(hexDump);
  const json = texts.map((text) => indentedJson(text) ?? text);
  return json[0] === json[1] ? texts : json;
}

/**
 * Compares two values. Each line of the result starts with `-`, `+` or a space, and `…` stands for lines that are left out.
 * Returns undefined if the values or their differences are too large.
 */
export function changedLines(before: Bytes, after: Bytes): string[] | undefined {
  if (Math.max(before.length, after.length) > comparedBytesMax) return undefined;
  // With one more line feed on both sides, a line that was added at the end does not change the line before it.
  const [old, next] = textsOf([before, after]).map((text) => `${text}\n`);
  const patch = structuredPatch("", "", old!, next!, "", "", { context: 3, maxEditLength: changedLinesMax });
  return patch?.hunks.flatMap(({ oldStart, lines }) => (oldStart > 1 ? ["…", ...lines] : lines));
}
