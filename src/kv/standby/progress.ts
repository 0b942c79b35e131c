/**
 * How far a standby has followed its source.
 *
 *     progress := lastCommand varint, parts varint, position, currentLeaseMs varint, currentWallMs varint, bridgeMs varint
 *     position := index varint, term varint, digest varint, usersStamp varint
 */

import type { ByteReader, ByteWriter } from "../../lib/codec.ts";
import {
  decodePosition,
  encodePosition,
  type SourcePosition,
  unknownPosition,
} from "../../wire/standby/source-position.ts";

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

export const noProgress: FollowProgress = {
  lastCommand: 0,
  parts: 0,
  position: unknownPosition,
  currentLeaseMs: 0,
  currentWallMs: 0,
  bridgeMs: 0,
};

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
