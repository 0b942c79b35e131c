/** Sets the value of one key. The encoded body is: key bytes, value bytes. */

import type { Bytes } from "../../lib/bytes.ts";
import type { ByteReader, ByteWriter } from "../../lib/codec.ts";
import { CommandHead } from "../command-head.ts";

export class PutCommand extends CommandHead {
  readonly type = "put";
  readonly key: Bytes;
  /** The value to store. It is a view into the encoded command, not a copy. */
  readonly value: Bytes;

  constructor(reader: ByteReader) {
    super(reader);
    this.key = reader.copiedBytes();
    this.value = reader.bytes();
  }
}

export function encodePut(writer: ByteWriter, command: PutCommand): void {
  writer.bytes(command.key);
  writer.bytes(command.value);
}

export function checkPut(reader: ByteReader): void {
  reader.skip();
  reader.skip();
}
