export type FieldValue = string | number | boolean | FieldTree | FieldValue[];
export interface FieldTree {
  [name: string]: FieldValue;
}

const invisible = /[\p{C}\p{Zl}\p{Zp}]/gu;

/** Writes a tree in the style of YAML. Invisible characters are escaped, so the text is safe for a terminal. */
export function fieldTreeText(tree: FieldTree, indent = ""): string {
  return Object.entries(tree)
    .map(([name, value]) => `${indent}${shownWord(name)}:${valueText(value, `${indent}  `)}`)
    .join("\n");
}

function valueText(value: FieldValue, indent: string, isItem = false): string {
  if (Array.isArray(value))
    return value.map((item) => `\n${indent}-${valueText(item, `${indent}  `, true)}`).join("");
  if (typeof value === "object") {
    const text = fieldTreeText(value, indent);
    return text === "" ? " {}" : isItem ? ` ${text.trimStart()}` : `\n${text}`;
  }
  if (typeof value !== "string") return ` ${value}`;
  // A file in a ConfigMap keeps its lines, so that a diff shows the one that has changed.
  const isBlock =
    /^\S/.test(value) &&
    value.includes("\n") &&
    !value.endsWith("\n\n") &&
    value.replace(/[\n\t]/g, "").search(invisible) < 0;
  if (!isBlock) return ` ${shownWord(value)}`;
  return (value.endsWith("\n") ? ` |\n${value.slice(0, -1)}` : ` |-\n${value}`).replaceAll(
    "\n",
    `\n${indent}`,
  );
}

/** Quotes a text unless it is a plain word. */
export function shownWord(text: string): string {
  if (/^[a-z/][\w./-]*$/i.test(text) && !/^(true|false|null)$/i.test(text)) return text;
  if (text.includes('"') && text.search(invisible) < 0) return `'${text.replaceAll("'", "''")}'`;
  return JSON.stringify(text).replace(invisible, (found) =>
    found.replace(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`),
  );
}
