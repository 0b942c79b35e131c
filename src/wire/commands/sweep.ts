/**
 * The encoded body of a `sweep` command:
 *
 *     sweep := count varint, (row bytes)*          store keys of the expiry index (kv/expiry/expiry-index.ts)
 *
 * Only a leader proposes this command.
 */

import type { Bytes } from "../../lib/bytes.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import { CommandHead } from "../command-head.ts";
import { timeOfRow } from "../expiry-row.ts";
import { sweptRowsMax } from "../state-limits.ts";

/** Removes rows of the expiry index whose keys were deleted or got another time. */
export class SweepCommand extends CommandHead {
  readonly type = "sweep";
  readonly rows: readonly Bytes[];

  constructor(reader: ByteReader) {
    super(reader);
    this.rows = decodeSweptRows(reader);
  }
}

export function encodeSweep(writer: ByteWriter, { rows }: SweepCommand): void {
  writer.varint(rows.length);
  for (const row of rows) writer.bytes(row);
}

export function decodeSweptRows(reader: ByteReader): Bytes[] {
  const count = reader.varint();
  if (count > sweptRowsMax) throw new DecodeError(`a command sweeps more than ${sweptRowsMax} rows`);
  const rows = Array.from({ length: count }, () => reader.bytes());
  for (const row of rows) timeOfRow(row);
  return rows;
}
