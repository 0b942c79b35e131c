/**
 * The encoding and execution of the `level` command. Its body is the new feature level, a u16. The command belongs to no
 * client session, because it comes from the leader itself, not from a client.
 */

import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import { CommandHead } from "../command-head.ts";
import type { FeatureLevel } from "../feature-level.ts";

/** Raises the cluster's feature level. A higher level allows newer commands in the log, and newer formats in the state. */
export class FeatureLevelCommand extends CommandHead {
  readonly type = "level";
  readonly level: FeatureLevel;

  constructor(reader: ByteReader) {
    super(reader);
    this.level = readLevel(reader);
  }
}

export function encodeFeatureLevelCommand(writer: ByteWriter, command: FeatureLevelCommand): void {
  writer.u16(command.level);
}

export function checkFeatureLevelCommand(reader: ByteReader): void {
  readLevel(reader);
}

function readLevel(reader: ByteReader): FeatureLevel {
  const level = reader.u16();
  if (level === 0) throw new DecodeError("a level is at least 1, found 0");
  return level;
}
