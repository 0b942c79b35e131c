/** The width that help and tables fit into: the default width of a terminal. */
export const columnsMax = 80;

/** Breaks a text into lines. The first begins with `start`, and the others with `indent`. Words are never split. */
export function wrapWords(text: string, start = "", indent = ""): string[] {
  const [first, ...words] = text.trim().split(/[ \n]/);
  const lines = [start + first];
  for (const word of words) {
    if (Bun.stringWidth(lines.at(-1)! + word) < columnsMax) lines.push(`${lines.pop()} ${word}`);
    else lines.push(indent + word);
  }
  return lines.map((line) => line.trimEnd());
}

/**
 * Fills the paragraphs of a help text anew. An indented or numbered line is an item of a list, and a line that is indented
 * further continues it. Two spaces separate an item's term from its description.
 */
export function wrapHelp(text: string): string[] {
  const blocks: string[] = [];
  for (const line of text.split("\n")) {
    const block = blocks.at(-1) ?? "";
    const hanging = hangingOf(block);
    const continues = block !== "" && line !== "" && line.search(/\S/) === hanging && !/^\d\. /.test(line);
    const isCode = hanging > 0 && hanging === block.search(/\S/);
    if (continues && !isCode) blocks.push(`${blocks.pop()} ${line.trim()}`);
    else blocks.push(line);
  }
  return blocks.flatMap((block) => {
    const hanging = hangingOf(block);
    return wrapWords(block.slice(hanging), block.slice(0, hanging), " ".repeat(hanging));
  });
}

/** Returns the column at which the description of an item begins, or else the indentation. */
function hangingOf(block: string): number {
  return /^( +\S.*? {2,}|\d\. | *)/.exec(block)![0].length;
}

/** Breaks a command of the shell with backslashes, and never inside quotes. */
export function wrapCommand(command: string, indent: string): string[] {
  if (indent.length + command.length <= columnsMax) return [indent + command];
  const [first, ...words] = command.match(/(?:"[^"]*"|'[^']*'|\S)+/g)!;
  const lines = [indent + first];
  for (const word of words) {
    if (lines.at(-1)!.length + word.length + 3 <= columnsMax) lines.push(`${lines.pop()} ${word}`);
    else lines.push(`${lines.pop()} \\`, `${indent}  ${word}`);
  }
  return lines;
}
