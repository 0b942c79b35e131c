/**
 * The encoded body of a `compact` command, and the payload of its result:
 *
 *     compact := revision varint            0 stands for the present revision
 *     payload := revision varint, [1]       the oldest revision that can be read now; from level 5 on, 1 if it was so before
 */

import type { ByteReader, ByteWriter } from "../../lib/codec.ts";
import { CommandHead } from "../command-head.ts";

/**
 * Compacts the history: `revision` becomes the oldest revision that can be read. The store may then free the space of older
 * values and events.
 */
export class CompactCommand extends CommandHead {
  readonly type = "compact";
  readonly revision: number;

  constructor(reader: ByteReader) {
    super(reader);
    this.revision = reader.varint();
  }
}

export function encodeCompact(writer: ByteWriter, command: Pick<CompactCommand, "revision">): void {
  writer.varint(command.revision);
}

export function checkCompact(reader: ByteReader): void {
  reader.varint();
}
