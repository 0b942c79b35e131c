/**
 * A boot is one start of a server's process. It has a random id, and a number: 1 for the first start with a data directory,
 * 2 for the second, and so on.
 *
 * For each member, the replicated state contains the last boot that a leader has accepted. A leader uses it to detect and
 * reject a server whose data directory is a copy or was rolled back.
 *
 * The store contains all boots under one key, in the format below. The command `boots` contains new boots in the same
 * format.
 *
 *     boots = count varint, (node id, number varint, boot id)*          in the order in which they were recorded
 *
 * Example, the second boot of one node: 01 1122334455667788 02 0123456789ABCDEF.
 */
import type { Bytes } from "../lib/bytes.ts";
import { ByteReader, ByteWriter } from "../lib/codec.ts";

/**
 * One start of a server's process (a boot). `number` is 1 for the first start with a data directory, 2 for the second, and
 * so on. `id` is random.
 */
export interface BootRow {
  readonly number: number;
  readonly id: string;
}

export function encodeBoots(boots: ReadonlyMap<string, BootRow>): Bytes {
  const writer = new ByteWriter();
  writer.varint(boots.size);
  for (const [nodeId, { number, id }] of boots) {
    writer.id(nodeId);
    writer.varint(number);
    writer.id(id);
  }
  return writer.take();
}

/** Decodes the output of `encodeBoots` into a map from node id to boot. Throws DecodeError. */
export function decodeBoots(bytes: Bytes): Map<string, BootRow> {
  const reader = new ByteReader(bytes);
  const boots = new Map<string, BootRow>();
  for (let count = reader.varint(); count > 0; count--)
    boots.set(reader.id(), { number: reader.varint(), id: reader.id() });
  reader.end();
  return boots;
}
