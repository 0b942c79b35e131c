import { BoundedBuffer } from "../../lib/bounded-buffer.ts";
import { type Bytes, fromUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { transactionPartsMax } from "../../wire/state-limits.ts";
import type { Call } from "../context.ts";
import { inputBytesMax } from "../input.ts";

/** A nested transaction is one part, and has up to four lines of its own: txn, then, else and end. */
const statementsMax = 4 * (transactionPartsMax + 1);

/** Collects the lines between `txn` and `end`. */
export class OpenTransaction {
  readonly call: Call;
  readonly #text = new BoundedBuffer(inputBytesMax);
  #line = 1;
  #depth = 1;
  #statements = 0;
  #isTooLong = false;

  constructor(call: Call) {
    this.call = call;
  }

  get isComplete(): boolean {
    return this.#depth === 0;
  }

  get text(): Bytes {
    return this.#text.bytes;
  }

  /**
   * Adds a line with these words. When there is too much, throws a KvraftError for this line and all later ones up to `end`,
   * so that neither a part of the transaction runs, nor its other lines as commands. In a script, the line gets its
   * `number` in the text, too, so that errors name the line of the script.
   */
  add(line: Bytes, words: readonly Bytes[], number = this.#line): void {
    const word = words.length === 1 && words[0]!.length === 3 ? fromUtf8(words[0]!).toLowerCase() : "";
    if (word === "txn") this.#depth++;
    if (word === "end") this.#depth--;
    if (words.length > 0) this.#statements++;
    const lineFeeds = (count: number) => this.#text.add(new Uint8Array(count).fill(0x0a));
    this.#isTooLong ||=
      this.#statements > statementsMax ||
      !(this.isComplete || (lineFeeds(number - this.#line) && this.#text.add(line) && lineFeeds(1)));
    this.#line = number + 1;
    if (!this.#isTooLong) return;
    const limits = `${transactionPartsMax} conditions and operations, or more than ${inputBytesMax} bytes`;
    throw new KvraftError("USAGE", `Cannot read the transaction: it has more than ${limits}`);
  }
}
