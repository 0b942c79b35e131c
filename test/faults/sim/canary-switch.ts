/**
 * Loads many canaries into one process, and switches them on one at a time. A new process runs its first world several
 * times slower than a process whose code is compiled already.
 *
 * Each function that a canary edits gets a broken copy of its body in front of the right one:
 *
 *     step(message) {
 *       if (globalThis.activeCanary === "no-pre-vote") { the broken body; return; }
 *       the right body
 *     }
 */
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { type Canary, type Edit, loadInstead } from "./canary.ts";

declare global {
  var activeCanary: string | undefined;
}

/**
 * Returns where the body of the function or method with this edit begins and ends. Undefined if the edit is outside of one.
 * The search relies on the formatter: the lines with the two braces are indented less than all lines between them.
 */
function bodyWith({ file, from }: Edit): [number, number] | undefined {
  const text = readFileSync(file, "utf8");
  const at = text.indexOf(from);
  const topLevel = text.slice(0, at).match(/^\w.*/gm)?.at(-1) ?? "";
  const isMethod = /^(export )?class /.test(topLevel);
  if (at < 0 || !(isMethod || /^(export )?(async )?function/.test(topLevel))) return undefined;
  const outerLines = [...text.matchAll(isMethod ? /^ {0,2}\S.*\n/gm : /^\S.*\n/gm)];
  const next = outerLines.findIndex(({ index }) => index >= at);
  const [opening, closing] = [outerLines[next - 1]!, outerLines[next]];
  const start = opening.index + opening[0].length;
  if (!opening[0].endsWith(" {\n") || closing?.[0].trim() !== "}") return undefined;
  return start <= at && at + from.length <= closing.index ? [start, closing.index] : undefined;
}

/** A canary that edits a constant, a field or an import cannot be switched. It needs a process of its own. */
export function isSwitchable(canary: Canary): boolean {
  return canary.edits.every((edit) => bodyWith(edit) !== undefined);
}

/** Every later import loads code in which `activeCanary` switches one of these canaries on. */
export function addSwitches(canaries: ReadonlyMap<string, Canary>): void {
  const edits = [...canaries].flatMap(([name, canary]) =>
    canary.edits.map((edit) => ({ ...edit, name, body: bodyWith(edit)! })),
  );
  const texts = new Map<string, string>();
  for (const [file, ofFile] of Map.groupBy(edits, (edit) => edit.file)) {
    const right = readFileSync(file, "utf8");
    let text = right;
    // The last function comes first, so that the positions of the others stay valid.
    ofFile.sort((a, b) => b.body[0] - a.body[0]);
    for (const ofBody of Map.groupBy(ofFile, ({ name, body }) => `${name} ${body}`).values()) {
      const { name, body } = ofBody[0]!;
      const broken = ofBody.reduce(
        (code, { from, to }) => code.replace(from, () => to),
        right.slice(...body),
      );
      const copy = `if (globalThis.activeCanary === "${name}") {\n${broken}\nreturn;\n}\n`;
      text = text.slice(0, body[0]) + copy + text.slice(body[0]);
    }
    texts.set(resolve(file), text);
  }
  loadInstead(texts);
}
