/**
 * How far a standby has followed its source.
 *
 *     progress := lastCommand varint, parts varint, position, currentLeaseMs varint, currentWallMs varint, bridgeMs varint
 *     position := index varint, term varint, digest varint, usersStamp varint
 */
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

export interface FollowProgress {
  /** The random number of the last `follow` command. The next one must name it. */
  readonly lastCommand: number;
  /** How many parts of an unfinished revision are stored. */
  readonly parts: number;
  readonly position: SourcePosition;
  /** The last moment at which the standby had all of the source, on its own lease clock and wall clock. */
  readonly currentLeaseMs: number;
  readonly currentWallMs: number;
  /** See `StandbyStatus.bridgeMs`. 0 if unknown. */
  readonly bridgeMs: number;
}

export const unknownPosition: SourcePosition = { index: 0, term: 0, digest: 0 };

export const noProgress: FollowProgress = {
  lastCommand: 0,
  parts: 0,
  position: unknownPosition,
  currentLeaseMs: 0,
  currentWallMs: 0,
  bridgeMs: 0,
};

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

export function encodeProgress(writer: ByteWriter, progress: FollowProgress): void {
  writer.varint(progress.lastCommand);
  writer.varint(progress.parts);
  encodePosition(writer, progress.position);
  for (const ms of [progress.currentLeaseMs, progress.currentWallMs, progress.bridgeMs]) writer.varint(ms);
}

export function decodeProgress(reader: ByteReader): FollowProgress {
  return {
    lastCommand: reader.varint(),
    parts: reader.varint(),
    position: decodePosition(reader),
    currentLeaseMs: reader.varint(),
    currentWallMs: reader.varint(),
    bridgeMs: reader.varint(),
  };
}
