/**
 * The body of a `boots` command is one length-prefixed byte string: a list of server starts, encoded as in
 * ../admitted-boots.ts. Only a leader proposes this command, and never in a client's session.
 */

import type { ByteReader, ByteWriter } from "../../lib/codec.ts";
import { type BootRow, decodeBoots, encodeBoots } from "../admitted-boots.ts";
import { CommandHead } from "../command-head.ts";

/**
 * A command that records in the replicated state which boots (starts of a server's process) the leader has accepted. Each
 * data directory also lists its own boots. If that list lacks a boot that the cluster has recorded for the node, the
 * directory is a copy or was rolled back.
 */
export class BootsCommand extends CommandHead {
  readonly type = "boots";
  /** The latest start of each member's process, by node id. */
  readonly boots: ReadonlyMap<string, BootRow>;

  constructor(reader: ByteReader) {
    super(reader);
    this.boots = decodeBoots(reader.bytes());
  }
}

export function encodeBootsCommand(writer: ByteWriter, command: BootsCommand): void {
  writer.bytes(encodeBoots(command.boots));
}

export function checkBoots(reader: ByteReader): void {
  decodeBoots(reader.bytes());
}
