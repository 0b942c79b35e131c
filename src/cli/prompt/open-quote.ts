import { checkWords } from "../../client/request-size.ts";
import { BoundedBuffer } from "../../lib/bounded-buffer.ts";
import { type Bytes, concatBytes, toUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { inputBytesMax } from "../input.ts";
import { quoteWord, splitWords } from "../output/quoting.ts";

const lineFeed = Uint8Array.of(0x0a);

/**
 * Collects the lines of a multi-line command until its open quote is closed. The line feeds between the lines become part of
 * the quoted value.
 */
export class OpenQuote {
  #mark: string;
  readonly #text = new BoundedBuffer(inputBytesMax);

  constructor(mark: string, firstLine: Bytes) {
    this.#mark = mark;
    this.#text.add(firstLine);
  }

  /** The error to report if the input ends while the quote is still open. */
  get error(): KvraftError {
    return new KvraftError("USAGE", `Cannot read the line: the quote ${this.#mark} is not closed`);
  }

  /**
   * Adds the next line of the command. Returns undefined while a quote is still open. Otherwise returns the whole command
   * as one line, in which each line feed is escaped as `\n`.
   */
  add(line: Bytes): Bytes | undefined {
    if (!(this.#text.add(lineFeed) && this.#text.add(line))) throw this.error;
    if (!line.includes(this.#mark.charCodeAt(0))) return undefined;
    // Look for the closing quote only in the added line. Parsing all lines each time would take quadratic time.
    const rest = splitWords(concatBytes([toUtf8(this.#mark), line]));
    if (!rest.ok && rest.openQuote !== undefined) {
      this.#mark = rest.openQuote;
      return undefined;
    }
    const whole = this.#text.bytes;
    const split = splitWords(whole);
    if (split.ok) checkWords(split.words);
    // Preserve a leading space: users type it to keep a command out of the history.
    return split.ok ? toUtf8((whole[0] === 0x20 ? " " : "") + split.words.map(quoteWord).join(" ")) : whole;
  }
}
