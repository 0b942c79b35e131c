import { Lexer } from "yaml";

/** A configuration with 15 servers and every option has about 1,000 parts. */
export const yamlPartsMax = 10_000;

/**
 * Whether a text has more than `yamlPartsMax` words, marks and escapes. The parser needs about a kilobyte for each of them,
 * so a file of legal length could take a gigabyte. Comments and blanks do not count.
 */
export function hasTooManyParts(text: string): boolean {
  let parts = 0;
  for (const token of new Lexer().lex(text)) {
    if (!token.startsWith("#") && token.trim() !== "") parts += token.split("\\", yamlPartsMax + 1).length;
    if (parts > yamlPartsMax) return true;
  }
  return false;
}
