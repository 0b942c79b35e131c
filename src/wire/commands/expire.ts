/**
 * The encoded body of an `expire` command, and the payload of its result:
 *
 *     expire  := upToMs varint, count varint       see `ExpireCommand`
 *     payload := hasMore u8                        1 if the command reached its work limit, and another one is needed
 *
 * Only a leader proposes this command, and never in a client's session.
 */
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import { CommandHead } from "../command-head.ts";
import { expireCountMax } from "../state-limits.ts";

/** Deletes expired leases and expired keys: see kv/expiry/expire-execution.ts. */
export class ExpireCommand extends CommandHead {
  readonly type = "expire";
  /**
   * The command deletes keys that expire at or before this time (ms since 1970). If the cluster's wall clock has not reached
   * this time yet, the command uses the clock's time instead.
   */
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
