import { transactionPartsMax } from "../../kv/state-limits.ts";
import { type Bytes, fromUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { GrowingBytes } from "../../lib/growing-bytes.ts";
import type { Call } from "../context.ts";
import { inputBytesMax } from "../input.ts";

/** A nested transaction is one part, and has up to four lines of its own: txn, then, else and end. */
const statementsMax = 4 * (transactionPartsMax + 1);
const lineFeed = Uint8Array.of(0x0a);

/** Collects the lines between `txn` and `end`. */
export class OpenTransaction {
  readonly call: Call;
  readonly #text = new GrowingBytes(inputBytesMax);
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
   * so that neither a part of the transaction runs, nor its other lines as commands.
   */
  add(line: Bytes, words: readonly Bytes[]): void {
    const word = words.length === 1 && words[0]!.length === 3 ? fromUtf8(words[0]!).toLowerCase() : "";
    if (word === "txn") this.#depth++;
    if (word === "end") this.#depth--;
    if (words.length > 0) this.#statements++;
    this.#isTooLong ||=
      this.#statements > statementsMax ||
      !(this.isComplete || (this.#text.add(line) && this.#text.add(lineFeed)));
    if (!this.#isTooLong) return;
    const limits = `${transactionPartsMax} conditions and operations, or more than ${inputBytesMax} bytes`;
    throw new KvraftError("USAGE", `Cannot read the transaction: it has more than ${limits}`);
  }
}
