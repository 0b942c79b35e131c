/**
 * Changes on their way to a standby. They have the bytes of an increment's changes, and each revision also has its origin:
 *
 *     origin := principal varint, isExpiry u8
 */
import type { Bytes } from "../../lib/bytes.ts";
import { ByteReader, type ByteWriter } from "../../lib/codec.ts";
import { decodeStateChange, encodeStateChange } from "../history/change-codec.ts";
import type { StateChange } from "../history/state-change.ts";

export function encodeMirrored(writer: ByteWriter, change: StateChange): void {
  encodeStateChange(writer, change);
  if (change.kind !== "revision") return;
  writer.varint(change.principal ?? 0);
  writer.u8(Number(change.isExpiry === true));
}

/** Keys and values are views of `bytes`. Throws DecodeError. */
export function decodeMirrored(bytes: Bytes): StateChange[] {
  const changes: StateChange[] = [];
  for (const reader = new ByteReader(bytes); reader.remaining > 0;) {
    const change = decodeStateChange(reader);
    changes.push(
      change.kind === "revision"
        ? { ...change, principal: reader.varint(), isExpiry: reader.u8() !== 0 }
        : change,
    );
  }
  return changes;
}
