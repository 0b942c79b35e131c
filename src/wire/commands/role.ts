/**
 * The encoded body of a `role` command, and the payload of its result:
 *
 *     role    := record (../standby/role-record.ts), isForced u8
 *     payload := [1]                        if the record was replaced
 */

import type { ByteReader, ByteWriter } from "../../lib/codec.ts";
import { CommandHead } from "../command-head.ts";
import { decodeRoleRecord, encodeRoleRecord, type RoleRecord } from "../standby/role-record.ts";

/** Replaces the record of the role by its next version. */
export class RoleCommand extends CommandHead {
  readonly type = "role";
  readonly record: RoleRecord;
  /**
   * Set for a forced promotion. The revision then jumps ahead as after a restore, as the old primary may have later ones.
   */
  readonly isForced: boolean;

  constructor(reader: ByteReader) {
    super(reader);
    this.record = decodeRoleRecord(reader);
    this.isForced = reader.u8() !== 0;
  }
}

export function encodeRole(writer: ByteWriter, { record, isForced }: RoleCommand): void {
  encodeRoleRecord(writer, record);
  writer.u8(Number(isForced));
}
