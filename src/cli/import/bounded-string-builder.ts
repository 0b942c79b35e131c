import { tooLarge } from "../../client/request-size.ts";

/** The maximum length of a collected text. It fits the largest value together with its escapes and indentation. */
export const textLengthMax = 64 * 1024 * 1024;
const loosePiecesMax = 4096;

/**
 * Joins a text from millions of pieces, of which `+=` would keep each as an object. Above `textLengthMax`, it only counts.
 */
export class BoundedStringBuilder {
  readonly #blocks: string[] = [];
  #pieces: string[] = [];
  length = 0;

  add(piece: string): void {
    this.length += piece.length;
    if (this.length > textLengthMax || this.#pieces.push(piece) < loosePiecesMax) return;
    this.#blocks.push(this.#pieces.join(""));
    this.#pieces = [];
  }

  /** Returns the whole text. Throws ErrTooLarge if it is longer than `textLengthMax`. */
  text(): string {
    if (this.length > textLengthMax) throw tooLarge("The value");
    return this.#blocks.concat(this.#pieces).join("");
  }
}

/** Replaces each match by the meaning of its first group. `replaceAll` would hold all matches at once. */
export function replaceEscapes(text: string, pattern: RegExp, meaningOf: (mark: string) => string): string {
  const plain = new BoundedStringBuilder();
  let end = 0;
  for (const match of text.matchAll(pattern)) {
    plain.add(text.slice(end, match.index) + meaningOf(match[1]!));
    end = match.index + match[0].length;
  }
  return plain.text() + text.slice(end);
}
