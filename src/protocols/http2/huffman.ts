/** The Huffman code of HPACK (RFC 7541, section 5.2 and appendix B). */
import type { Bytes } from "../../lib/bytes.ts";
import { ConnectionError, errorCode } from "./frames.ts";

/** The number of bits for each byte, and for the end of the string. The code is canonical, so these determine it. */
const codeLengths: readonly number[] = [
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28,
  28, 28, 28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7,
  8, 15, 6, 12, 10, 13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19,
  13, 14, 6, 15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13,
  28, 20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21,
  22, 23, 22, 23, 23, 24, 22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23,
  22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23, 26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25,
  19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25,
  25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26, 30,
];
const endOfString = 256;
const symbolsByCode = [...codeLengths.keys()].sort((a, b) => codeLengths[a]! - codeLengths[b]!);
const countsByLength = new Int32Array(31);
for (const length of codeLengths) countsByLength[length]!++;

/** Returns one character for each byte. Throws a ConnectionError. */
export function decodeHuffman(bytes: Bytes, start: number, end: number): string {
  const symbols: number[] = [];
  let code = 0;
  let length = 0;
  // The first code of the present length, and its index in `symbolsByCode`.
  let first = 0;
  let index = 0;
  for (let bit = start * 8; bit < end * 8; bit++) {
    code = (code << 1) | ((bytes[bit >> 3]! >> (7 - (bit & 7))) & 1);
    const count = countsByLength[++length]!;
    if (code - first < count) {
      symbols.push(symbolsByCode[index + code - first]!);
      code = length = first = index = 0;
    } else {
      index += count;
      first = (first + count) << 1;
    }
  }
  if (length > 7 || code !== (1 << length) - 1 || symbols.includes(endOfString))
    throw new ConnectionError(errorCode.compression, "a Huffman string has a wrong end");
  return symbols.length < 256 ? String.fromCharCode(...symbols) : Buffer.from(symbols).toString("latin1");
}
