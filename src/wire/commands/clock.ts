/**
 * The format of the `clock` command: its body is `wallMs`, a varint. Only a leader proposes this command, so it never
 * belongs to a client session.
 */

import type { ByteReader, ByteWriter } from "../../lib/codec.ts";
import { CommandHead, checkTime } from "../command-head.ts";

/**
 * Sets the wall time that all members share. Until the next `clock` command, the wall time advances together with the lease
 * clock (the clock by which leases expire).
 */
export class ClockCommand extends CommandHead {
  readonly type = "clock";
  /** The wall time at which the leader proposed this command, in ms since 1970. */
  readonly wallMs: number;

  constructor(reader: ByteReader) {
    super(reader);
    this.wallMs = checkTime(reader.varint());
  }
}

export function encodeClock(writer: ByteWriter, command: ClockCommand): void {
  writer.varint(command.wallMs);
}

export function checkClock(reader: ByteReader): void {
  checkTime(reader.varint());
}
