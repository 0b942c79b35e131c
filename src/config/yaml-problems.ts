interface YamlProblem {
  readonly line: number;
  readonly problem: string;
}

/**
 * Finds a no-break space in the indentation or beside the colon of a key. YAML takes it for a letter, and so reads other
 * keys and values than were meant. With a block of text (`key: |`), indented lines may be data, and so is a quoted value.
 */
export function noBreakSpaceIn(text: string): YamlProblem | undefined {
  if (!text.includes("\u00a0")) return undefined;
  const hasBlock = /(^|\s)[|>][\d+-]{0,2}[ \t]*(#|$)/m.test(text);
  const misplaced = hasBlock ? /^([\w./-]+:|-)\u00a0/ : /^[ \t-]*(\u00a0|[\w./-]+(\u00a0:|: *\u00a0))/;
  const unquoted = text.replaceAll(/(?<=[:-] +)("[^"]*"|'[^']*')/g, (value) =>
    value.replaceAll("\u00a0", " "),
  );
  const line = 1 + unquoted.split("\n").findIndex((each) => misplaced.test(each));
  const problem = "found a no-break space (U+00A0), which YAML takes for a letter; replace it with a space";
  return line === 0 ? undefined : { line, problem };
}

/** The parser often blames something else, or the line before, when a tab indents a line. */
export function yamlProblem(lines: readonly string[], line: number, message: string): YamlProblem {
  const at = lines
    .slice(line - 1, line + 1)
    .findIndex((each, at) => (at === 0 ? /^ *\t\s*([^\s#]|$)/ : /^ *\t\s*[^\s#]/).test(each));
  const cause = at === -1 ? message : "Tabs are not allowed as indentation";
  return { line: line + Math.max(0, at), problem: `not valid YAML: ${cause}` };
}
