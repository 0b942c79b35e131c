/** The command that deletes one key. Its encoded body is the key, prefixed with its length. */

import type { Bytes } from "../../lib/bytes.ts";
import type { ByteReader, ByteWriter } from "../../lib/codec.ts";
import { CommandHead } from "../command-head.ts";

export class DeleteCommand extends CommandHead {
  readonly type = "delete";
  readonly key: Bytes;

  constructor(reader: ByteReader) {
    super(reader);
    this.key = reader.bytes();
  }
}

export function encodeDelete(writer: ByteWriter, command: DeleteCommand): void {
  writer.bytes(command.key);
}

export function checkDelete(reader: ByteReader): void {
  reader.skip();
}
