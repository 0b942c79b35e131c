import type { ByteReader, ByteWriter } from "../../lib/codec.ts";

/** What the source was like at the standby's last revision. Each number is 0 while it is unknown. */
export interface SourcePosition {
  /** The source's Raft index and term. Its leader never reports lower ones, unless the source was restored. */
  readonly index: number;
  readonly term: number;
  /** A hash of the standby's last revision. It detects a diverged history that has the same revision number. */
  readonly digest: number;
  /** Only etcd: which state of its users the standby has. Reading them anew would take a whole snapshot. */
  readonly usersStamp?: number | undefined;
}

export const unknownPosition: SourcePosition = { index: 0, term: 0, digest: 0 };

export function encodePosition(
  writer: ByteWriter,
  { index, term, digest, usersStamp = 0 }: SourcePosition,
): void {
  for (const number of [index, term, digest, usersStamp]) writer.varint(number);
}

export function decodePosition(reader: ByteReader): SourcePosition {
  const position = { index: reader.varint(), term: reader.varint(), digest: reader.varint() };
  const usersStamp = reader.varint();
  return usersStamp === 0 ? position : { ...position, usersStamp };
}
