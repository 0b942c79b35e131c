/**
 * Repairs the blanks that editors and web pages leave in YAML, which takes a no-break space for a letter and refuses a tab
 * as indentation. The lines keep their numbers. With a block of text (`key: |`), indented lines may be data, and stay.
 */
export function plainYaml(text: string): string {
  const hasBlock = /(^|\s)[|>][\d+-]{0,2}[ \t]*(#|$)/m.test(text);
  const starts = hasBlock ? /^(?:[\w./-]+:|-)\u00a0/gm : /^[ \t\u00a0-]*(?:[\w./-]+\u00a0?:[ \u00a0]*)?/gm;
  const spaced = text
    .replaceAll(/^ ?\t[ \t]*$/gm, "")
    .replaceAll(starts, (start) => start.replaceAll("\u00a0", " "));
  // Beside indentation with spaces, the width of a tab would be a guess.
  if (hasBlock || /^[ \t]* [^\s#]/m.test(spaced) || !/(: *|^- .*)\n\t/m.test(spaced)) return spaced;
  return spaced.replaceAll(/^\t+/gm, (tabs) => "  ".repeat(tabs.length));
}

/** The parser often blames something else, or the line before, when a tab indents a line. */
export function yamlProblem(
  lines: readonly string[],
  line: number,
  message: string,
): { line: number; problem: string } {
  const at = lines.slice(line - 1, line + 1).findIndex((each) => /^ *\t\s*[^\s#]/.test(each));
  const cause = at === -1 ? message : "Tabs are not allowed as indentation";
  return { line: line + Math.max(0, at), problem: `not valid YAML: ${cause}` };
}
