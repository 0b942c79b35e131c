import { type Bytes, type Encoding, fromUtf8Strict, toHex } from "../../lib/bytes.ts";
import { abridged } from "../../lib/text.ts";
import { encodeText } from "../output/output.ts";

/** Returns the lines of a table of figures. The last cell of a row is a name of any width, and the others align right. */
export function figureLines(rows: readonly (readonly string[])[]): string[] {
  const widths = rows[0]!
    .slice(0, -1)
    .map((_, column) => Math.max(...rows.map((row) => row[column]!.length)));
  return rows.map((row) => row.map((cell, column) => cell.padStart(widths[column] ?? 0)).join("  "));
}

/** Writes a key on one line. Bytes that are no text, or that could control a terminal, become escapes such as \x1b. */
export function nameCell(name: Bytes, encoding: Encoding, ifEmpty: string): string {
  if (name.length === 0) return ifEmpty;
  if (encoding !== "bytes") return encodeText(name, encoding);
  const text = fromUtf8Strict(name);
  const escapes = (part: string): string =>
    toHex(Buffer.from(part, text === undefined ? "latin1" : "utf8")).replaceAll(/../g, "\\x$&");
  const shown =
    text?.replaceAll(/[\p{C}\p{Zl}\p{Zp}\\]/gu, escapes) ??
    Buffer.from(name)
      .toString("latin1")
      .replaceAll(/[^ -~]|\\/g, escapes);
  return abridged(shown, 200);
}
