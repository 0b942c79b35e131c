/** Decodes the text files of users, and names what is wrong with those that cannot be read. */
import type { Bytes } from "./bytes.ts";

/** Returns the encoding that the byte order mark at the start of a file names, if there is a mark. */
export function markedEncodingOf([a, b, c]: Bytes): string | undefined {
  if (a === 0xff && b === 0xfe) return "utf-16le";
  if (a === 0xfe && b === 0xff) return "utf-16be";
  return a === 0xef && b === 0xbb && c === 0xbf ? "utf-8" : undefined;
}

/** Turns a problem, such as "it is not valid utf-8; save it as UTF-8", into the error of the caller. */
type TextError = (problem: string) => Error;

/** Returns a function that decodes a text piece by piece, and drops its byte order mark. */
export function decoderOf(encoding: string, errorOf: TextError): (piece: Bytes, isLast: boolean) => string {
  const decoder = new TextDecoder(encoding as "utf-8", { fatal: true });
  return (piece, isLast) => {
    try {
      return decoder.decode(piece, { stream: !isLast });
    } catch {
      throw errorOf(`it is not valid ${encoding.toUpperCase()} text; save it as UTF-8`);
    }
  };
}

/** Throws if the start of a text shows a mistake that its parser would misread, or would blame on something else. */
export function checkTextStart(start: string, errorOf: TextError): void {
  if (/^.?\0.?\0/s.test(start))
    throw errorOf("it looks like UTF-16 without a byte order mark, or like UTF-32; save it as UTF-8");
  if (/^\s*```[\w+.-]*[ \t]*([\r\n]|$)/.test(start))
    throw errorOf("it begins with a code fence of Markdown; remove the lines with ```");
  // A carriage return in quotes is data. The quotes of a variable may close beyond `start`.
  // The shell's `$(...)` leaves one at the end of a line from a file with CRLF.
  if (!start.includes("\n") && start.replaceAll(/(=|\\')'[^']*$|\\'|'[^']*'|"[^"]*"|\r$/g, "").includes("\r"))
    throw errorOf("its lines end with a carriage return alone; save it with LF or CRLF as line ends");
}

/** Returns the text of a small file, with line feeds as its line ends. */
export function savedText(content: Bytes, errorOf: TextError): string {
  const decode = decoderOf(markedEncodingOf(content) ?? "utf-8", errorOf);
  const text = decode(content, true).replaceAll(/\r\n?/g, "\n");
  checkTextStart(text, errorOf);
  return text;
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
