import { structuredPatch } from "diff";
import { fieldTreeText } from "../../src/protocols/json/kubernetes/field-tree.ts";
import { isKubernetesSecret, kubernetesTreeOf } from "../../src/protocols/json/kubernetes/stored-object.ts";
import { type Bytes, byteOrderMark, hexDump, indentedJson, plainTextOf } from "../byte-text.ts";

/** More would make the page slow. */
const comparedBytesMax = 256 * 1024;
const changedLinesMax = 1_000;

/** Returns both values in the best form that shows a difference between them. */
function textsOf(values: readonly Bytes[], showsSecrets: boolean): string[] {
  const trees = values.map((value) => kubernetesTreeOf(value, showsSecrets));
  if (trees.some((tree) => tree !== undefined)) {
    const decoded = trees.map((tree, at) =>
      tree ? fieldTreeText(tree) : (plainTextOf(values[at]!) ?? hexDump(values[at]!)),
    );
    if (decoded[0] !== decoded[1] || (!showsSecrets && values.some(isKubernetesSecret))) return decoded;
  }
  const texts = values.map(plainTextOf);
  if (!texts.every((text) => text !== undefined)) return values.map(hexDump);
  const json = texts.map((text) => indentedJson(text) ?? text);
  return json[0] === json[1] ? texts : json;
}

/** Two lines would otherwise look the same although they differ. */
const withVisibleMarks = (text: string): string =>
  text.replaceAll("\r", "<CR>").replaceAll(byteOrderMark, "<BOM>");

/**
 * Compares two values. Each line of the result starts with `-`, `+` or a space, and `…` stands for lines that are left out.
 * Returns undefined if the values or their differences are too large.
 */
export function changedLines(before: Bytes, after: Bytes, showsSecrets = false): string[] | undefined {
  if (Math.max(before.length, after.length) > comparedBytesMax) return undefined;
  // With one more line feed on both sides, a line that was added at the end does not change the line before it.
  const [old, next] = textsOf([before, after], showsSecrets).map((text) => `${withVisibleMarks(text)}\n`);
  if (old === next && before.join() !== after.join()) return [" Only hidden values differ."];
  const patch = structuredPatch("", "", old!, next!, "", "", { context: 3, maxEditLength: changedLinesMax });
  return patch?.hunks.flatMap(({ oldStart, lines }) => (oldStart > 1 ? ["…", ...lines] : lines));
}
