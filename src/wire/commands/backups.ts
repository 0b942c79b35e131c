/**
 * The encoded body of a `backups` command, and the payload of its result:
 *
 *     backups := version varint, record bytes, hasIncarnation u8, [incarnation id]
 *     payload := [1]                        if the record was replaced
 */

import type { Bytes } from "../../lib/bytes.ts";
import type { ByteReader, ByteWriter } from "../../lib/codec.ts";
import { CommandHead } from "../command-head.ts";

/** Replaces the record if it still has `version`, and then also gives the cluster `incarnation`. Any member proposes it. */
export class BackupsCommand extends CommandHead {
  readonly type = "backups";
  readonly version: number;
  readonly record: Bytes;
  readonly incarnation: string | undefined;

  constructor(reader: ByteReader) {
    super(reader);
    this.version = reader.varint();
    this.record = reader.bytes();
    this.incarnation = reader.u8() === 0 ? undefined : reader.id();
  }
}

export function encodeBackups(writer: ByteWriter, { version, record, incarnation }: BackupsCommand): void {
  writer.varint(version);
  writer.bytes(record);
  writer.u8(Number(incarnation !== undefined));
  if (incarnation !== undefined) writer.id(incarnation);
}

export function checkBackupsCommand(reader: ByteReader): void {
  reader.varint();
  reader.skip();
  if (reader.u8() !== 0) reader.id();
}
