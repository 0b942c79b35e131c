/**
 * The encoded body of a `purge` command, and the payload of its result:
 *
 *     purge   := revision varint                  0 stands for the present revision
 *     payload := revision varint, index varint    the oldest revision that can be read now, and the command's log index
 */

import type { ByteReader } from "../../lib/codec.ts";
import { CommandHead } from "../command-head.ts";

/**
 * Compacts the history, and has each member remove the discarded values from its files (replica/space/purge.ts). The state
 * keeps the command's index, so a member that gets a snapshot in place of the command purges too.
 */
export class PurgeCommand extends CommandHead {
  readonly type = "purge";
  readonly revision: number;

  constructor(reader: ByteReader) {
    super(reader);
    this.revision = reader.varint();
  }
}
