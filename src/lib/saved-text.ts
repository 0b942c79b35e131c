/** Undoes what editors, shells and chats do to a text file: UTF-16, a byte order mark, other line ends, a code fence. */
import { type Bytes, fromUtf8Strict } from "./bytes.ts";

/** Recognises UTF-16 by its byte order mark, or by two ASCII characters at the start. */
export function utf16Of([a, b, c, d]: Bytes): "utf-16le" | "utf-16be" | undefined {
  const isAscii = (low = 0, high = 1) => high === 0 && low > 0 && low < 0x80;
  if ((a === 0xff && b === 0xfe && (c !== 0 || d !== 0)) || (isAscii(a, b) && isAscii(c, d)))
    return "utf-16le";
  if ((a === 0xfe && b === 0xff) || (isAscii(b, a) && isAscii(d, c))) return "utf-16be";
  return undefined;
}

/** Returns the text of a small file with line feeds as its line ends, or undefined if it is neither UTF-8 nor UTF-16. */
export function savedText(content: Bytes): string | undefined {
  const encoding = utf16Of(content);
  try {
    const text =
      encoding === undefined
        ? fromUtf8Strict(content)
        : new TextDecoder(encoding, { fatal: true }).decode(content);
    return text && withoutFence(text.replace(/^\ufeff/, "").replaceAll(/\r\n?/g, "\n"));
  } catch {
    return undefined;
  }
}

/** Matches a text that begins with a code fence of Markdown. */
export const fenceAtStart = /^\s*```[\w+.-]*[ \t]*(?=[\r\n]|$)/;

/** Empties the lines of a code fence around the whole text. The other lines keep their numbers. */
export function withoutFence(text: string): string {
  if (!fenceAtStart.test(text)) return text;
  const inside = text.replace(/```[\w+.-]*/, "");
  return inside.trimEnd().endsWith("```") ? inside.trimEnd().slice(0, -3) : inside;
}

/** Whether the text begins like TOML: with an assignment, or with a table and an assignment. So do INI and `.env` files. */
export function beginsLikeToml(text: string): boolean {
  const [first = "", second = ""] = text.split(/[\r\n]/).filter((line) => !/^\s*(#|$)/.test(line));
  const assignment = /^\s*[\w."-]+\s*=/;
  return (
    assignment.test(first) || (tomlTable.test(first) && (assignment.test(second) || tomlTable.test(second)))
  );
}

/** Matches a line such as `[server]` or `[[servers]]`. */
export const tomlTable: RegExp = /^\s*\[\[?[\w."-]+\]\]?\s*(#|$)/;
