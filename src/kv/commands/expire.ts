/**
 * expire  := upToMs varint, count varint       Only a leader proposes this command, and never in a session.
 * payload := hasMore u8                        1: more leases or keys are due than the command could look at
 */
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import { CommandHead } from "../command-head.ts";
import { expireCountMax } from "../state-limits.ts";

/** Deletes expired leases and expired keys: see ../expiry/expire-execution.ts. */
export class ExpireCommand extends CommandHead {
  readonly type = "expire";
  /** The cutoff for expired keys, in ms since 1970. It is capped at the cluster's wall time when the command is applied. */
  readonly upToMs: number;
  /** Limits the work of this command: how many leases and keys it may check for expiry. */
  readonly count: number;

  constructor(reader: ByteReader) {
    super(reader);
    this.upToMs = reader.varint();
    this.count = readCount(reader);
  }
}

export function encodeExpire(writer: ByteWriter, command: ExpireCommand): void {
  writer.varint(command.upToMs);
  writer.varint(command.count);
}

export function checkExpire(reader: ByteReader): void {
  reader.varint();
  readCount(reader);
}

function readCount(reader: ByteReader): number {
  const count = reader.varint();
  if (count >= 1 && count <= expireCountMax) return count;
  throw new DecodeError(`a command expires ${count} keys, wanted 1 to ${expireCountMax}`);
}
