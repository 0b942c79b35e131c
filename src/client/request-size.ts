/** Refuses an input that no server accepts before it is decoded, because decoding takes several times its memory. */

import type { Bytes, Encoding } from "../lib/bytes.ts";
import { frameBodyBytesMax } from "../rpc/wire-limits.ts";
import { KVError } from "./kv-error.ts";

/** No request has more bytes. The additional MiB is for the keywords and field names that are counted with the data. */
const requestBytesMax = frameBodyBytesMax + 1024 * 1024;
const digitsPerByte: Readonly<Record<Encoding, number>> = { bytes: 1, base64: 4 / 3, hex: 2 };

/** No request has more characters in its words, even if they are hexadecimal digits. */
export const requestDigitsMax = requestBytesMax * digitsPerByte.hex;

/**
 * The most values in a JSON input, as each takes far more memory than its text. The largest transaction has about 200,000.
 */
export const jsonValuesMax = 400_000;

/** Returns the same kind of error as a server would. `what` is the subject of the message, such as "The value". */
export function tooLarge(what: string): KVError {
  const text = `${what} is too large: one request has at most ${frameBodyBytesMax} bytes; send less at a time`;
  return new KVError("refused", "ErrTooLarge", text);
}

/** Throws if the words of a line of the prompt are too long for one request. */
export function checkWords(words: readonly Bytes[]): void {
  if (words.reduce((sum, { length }) => sum + length, 0) > requestDigitsMax) throw tooLarge("The line");
}

/** Adds up the keys and values of one request while they are read. */
export class RequestSize {
  readonly #what: string;
  #bytes = 0;

  constructor(what: string) {
    this.#what = what;
  }

  /** Counts a text of `length` characters. Throws when the request has become too large. */
  add(length: number, encoding: Encoding): void {
    this.#bytes += length / digitsPerByte[encoding];
    if (this.#bytes > requestBytesMax) throw tooLarge(this.#what);
  }
}

/** Returns about how many values JSON has, without parsing it. Throws if it is too long for one request. */
export function measureJson(json: Bytes, what: string): number {
  let [digits, values, isInString] = [0, 0, false];
  for (let at = 0; at < json.length; at++) {
    const byte = json[at]!;
    if (byte === 0x22) isInString = !isInString;
    else if (isInString && byte === 0x5c) at += json[at + 1] === 0x75 ? 5 : 1;
    else if (!isInString && byte <= 0x20) continue;
    else if (!isInString && (byte === 0x2c || byte === 0x5b || byte === 0x7b)) values++;
    if (++digits > requestDigitsMax) throw tooLarge(what);
  }
  return values;
}
