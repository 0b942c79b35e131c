/** A command in a console block, and its expected output. */
export interface Step {
  readonly command: string;
  readonly expected: readonly string[];
  readonly line: number;
}

/**
 * Returns all fenced `console` blocks of a Markdown text. A line that starts with `$ ` is a command,
 * and a line that starts with `> ` continues it. All other lines are its output. A step that a reader does in their own way is
 * shown as `$ # Stop the server.`, and a line `<!-- # Stop the server. => COMMAND -->` above the block gives its command.
 */
export function consoleBlocks(markdown: string, language = "console"): Step[][] {
  const blocks: Step[][] = [];
  const lines = markdown.split("\n");
  const hidden = new Map<string, string>();
  for (let at = 0; at < lines.length; at++) {
    const [, shown, command] = /^<!-- (# .*?) => (.*) -->$/.exec(lines[at]) ?? [];
    if (shown !== undefined) hidden.set(shown, command);
    if (lines[at]!.trim() !== `\`\`\`${language}`) continue;
    const block: { command: string; expected: string[]; line: number }[] = [];
    for (at++; at < lines.length && lines[at]!.trim() !== "```"; at++) {
      const line = lines[at]!;
      const last = block.at(-1);
      if (line.startsWith("$ "))
        block.push({ command: hidden.get(line.slice(2)) ?? line.slice(2), expected: [], line: at + 1 });
      else if (last === undefined) throw new Error(`Line ${at + 1}: a block begins with a command: $ ...`);
      else if (line.startsWith("> ") && last.expected.length === 0)
        block[block.length - 1] = { ...last, command: `${last.command}\n${line.slice(2)}` };
      else last.expected.push(line);
    }
    blocks.push(block);
  }
  return blocks;
}

/** What `kvraft health` rightly adds when other tests overload the machine. */
const slowMachine = /^ {2}\S+: the (disk needs|network needs|event loop is late by) \d+ ms.*\n/gm;

/** Whether the output matches. `...` inside a line matches any text, and a line with only `...` matches any lines. */
export function isExpected(expected: readonly string[], output: string): boolean {
  const pattern = expected
    .map((line) => {
      if (line.trim() === "...") return "(?:.*\\n)*";
      const parts = line
        .trimEnd()
        .split("...")
        .map((part) => part.replace(/[.*+?^${}()|[\]\\]/g, "\\$&"));
      return `${parts.join(".*")}[ \\t]*\\n`;
    })
    .join("");
  const text = output === "" || output.endsWith("\n") ? output : `${output}\n`;
  return new RegExp(`^${pattern}$`).test(text.replace(slowMachine, ""));
}
