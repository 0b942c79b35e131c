/** The compression of headers (RFC 7541). */
import { type Bytes, emptyBytes, toUtf8 } from "../../lib/bytes.ts";
import { ByteWriter } from "../../lib/codec.ts";
import { Queue } from "../../lib/queue.ts";
import { ConnectionError, errorCode } from "./frames.ts";
import { type HeaderField, headerField } from "./header-fields.ts";
import { decodeHuffman } from "./huffman.ts";

const tableBytesMax = 4096;
export const headerListBytesMax = 16_384;
/** Begins a block: the sender's dynamic table has the size 0. */
export const emptyTableUpdate = 0x20;

/** Appendix A. */
const staticTable: readonly HeaderField[] = `:authority :method=GET :method=POST :path=/ :path=/index.html
  :scheme=http :scheme=https :status=200 :status=204 :status=206 :status=304 :status=400 :status=404 :status=500
  accept-charset accept-encoding=gzip,deflate accept-language accept-ranges accept access-control-allow-origin age allow
  authorization cache-control content-disposition content-encoding content-language content-length content-location
  content-range content-type cookie date etag expect expires from host if-match if-modified-since if-none-match if-range
  if-unmodified-since last-modified link location max-forwards proxy-authenticate proxy-authorization range referer
  refresh retry-after server set-cookie strict-transport-security transfer-encoding user-agent vary via www-authenticate`
  .split(/\s+/)
  .map((entry) => entry.split("="))
  .map(([name, value = ""]) => headerField(name!, value.replace(",", ", ")));

/** How each name begins a field, and the field of the static table with that name. Names never come from a request. */
const encodedNames = new Map<string, { readonly start: Bytes; readonly index: number }>();
const encoded = new ByteWriter();

/** Uses no dynamic table. So one block serves all connections, in any order, and blocks can be joined. */
export function encodeHeaders(headers: Readonly<Record<string, string | number>>): Bytes {
  encoded.clear();
  writeHeaderFields(encoded, headers);
  return encoded.copy();
}

export function writeHeaderFields(
  output: ByteWriter,
  headers: Readonly<Record<string, string | number>>,
): void {
  for (const name in headers) {
    const { start, index } = encodedNames.getOrInsertComputed(name, encodeName);
    const value = String(headers[name]).trim();
    if (index > 0 && staticTable[index - 1]!.value === value) output.u8(0x80 | index);
    else {
      output.raw(start);
      writeString(output, value);
    }
  }
}

function encodeName(given: string): { start: Bytes; index: number } {
  const [name, output] = [given.toLowerCase(), new ByteWriter()];
  const index = staticTable.findIndex((field) => field.name === name) + 1;
  writeInteger(output, 0x0f, index);
  if (index === 0) writeString(output, name);
  return { start: output.copy(), index };
}

function writeString(output: ByteWriter, text: string): void {
  const start = output.length;
  writeInteger(output, 0x7f, text.length);
  let at = 0;
  // Copying short ASCII by hand saves an array for each value.
  while (at < text.length && text.charCodeAt(at) < 0x80) output.u8(text.charCodeAt(at++));
  if (at === text.length) return;
  const bytes = toUtf8(text);
  output.shorten(start);
  writeInteger(output, 0x7f, bytes.length);
  output.raw(bytes);
}

function writeInteger(output: ByteWriter, mask: number, value: number): void {
  output.u8(Math.min(mask, value));
  if (value >= mask) output.varint(value - mask);
}

/** Decodes the header blocks of one connection, in their order. */
export class HpackDecoder {
  /** The size of the last list, as HTTP/2 counts it. */
  listBytes = 0;
  readonly listBytesMax: number;
  /** The newest field is the last. */
  readonly #table = new Queue<HeaderField>();
  #tableBytes = 0;
  #capacity = tableBytesMax;
  #bytes: Bytes = emptyBytes;
  #at = 0;
  #end = 0;

  constructor(listBytesMax = headerListBytesMax) {
    this.listBytesMax = listBytesMax;
  }

  /** Returns undefined if the list is too large. The table is right in any case. Throws a ConnectionError. */
  decode(bytes: Bytes, start: number, end: number): HeaderField[] | undefined {
    this.#bytes = bytes;
    this.#at = start;
    this.#end = end;
    while (this.#at < end && bytes[this.#at]! >> 5 === 1) {
      this.#capacity = this.#integer(0x1f);
      if (this.#capacity > tableBytesMax) throw malformed(`asks for a table of ${this.#capacity} bytes`);
      this.#evict();
    }
    const fields: HeaderField[] = [];
    let listBytes = 0;
    while (this.#at < end) {
      const field = this.#field();
      listBytes += sizeOf(field);
      if (listBytes <= this.listBytesMax) fields.push(field);
    }
    this.#bytes = emptyBytes;
    this.listBytes = listBytes;
    return listBytes <= this.listBytesMax ? fields : undefined;
  }

  #field(): HeaderField {
    const first = this.#bytes[this.#at]!;
    if (first >= 0x80) return this.#indexed(this.#integer(0x7f));
    if (first >> 5 === 1) throw malformed("changes the size of the table after a field");
    const isKept = first >= 0x40;
    const index = this.#integer(isKept ? 0x3f : 0x0f);
    const field = headerField(index === 0 ? this.#string() : this.#indexed(index).name, this.#string());
    if (isKept) {
      this.#table.push(field);
      this.#tableBytes += sizeOf(field);
      this.#evict();
    }
    return field;
  }

  #indexed(index: number): HeaderField {
    const position = this.#table.length + staticTable.length - index;
    if (index === 0 || position < 0) throw malformed(`names the unknown index ${index}`);
    return index <= staticTable.length ? staticTable[index - 1]! : this.#table.at(position);
  }

  #evict(): void {
    while (this.#tableBytes > this.#capacity) this.#tableBytes -= sizeOf(this.#table.shift());
  }

  #string(): string {
    const isHuffman = this.#bytes[this.#at]! >= 0x80;
    const length = this.#integer(0x7f);
    const start = this.#pass(length);
    if (isHuffman) return decodeHuffman(this.#bytes, start, this.#at);
    return Buffer.from(this.#bytes.buffer, this.#bytes.byteOffset + start, length).toString("latin1");
  }

  #integer(mask: number): number {
    let value = this.#bytes[this.#pass(1)]! & mask;
    if (value < mask) return value;
    for (let shift = 0; shift < 28; shift += 7) {
      const byte = this.#bytes[this.#pass(1)]!;
      value += (byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    throw malformed("has too large a number");
  }

  #pass(count: number): number {
    if (this.#at + count > this.#end) throw malformed("ends inside a field");
    this.#at += count;
    return this.#at - count;
  }
}

function sizeOf({ name, value }: HeaderField): number {
  return name.length + value.length + 32;
}

function malformed(error: string): ConnectionError {
  return new ConnectionError(errorCode.compression, `a header block ${error}`);
}
