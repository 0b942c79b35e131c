/**
 * The encoded body of a `follow` command, and the payload of its result:
 *
 *     follow  := epoch varint, after varint, number varint, flags u8, [position], [ageMs varint, bridgeMs varint],
 *                changes bytes
 *     flags   := 1 isFirst | 2 it has a position | 4 it has an age
 *     payload := 0 | 1 | 2, text            not its turn; applied; the changes do not fit the state, and why
 */
import type { Bytes } from "../../lib/bytes.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import { CommandHead } from "../command-head.ts";
import type { StateChange } from "../history/state-change.ts";
import { decodeMirrored } from "../standby/mirrored-changes.ts";
import { decodePosition, encodePosition, type SourcePosition } from "../standby/source-position.ts";

export const followOutcome = { late: 0, applied: 1, differs: 2 } as const;

export interface FollowFields {
  readonly epoch: number;
  /**
   * The `number` of the previous `follow` command. This one applies only right after it, so two leaders' commands never mix.
   */
  readonly after: number;
  readonly number: number;
  /** Whether the command starts at a revision boundary. The stored parts of an unfinished revision are then dropped. */
  readonly isFirst: boolean;
  /** The source's position after these changes. If it is undefined, they are only stored until a command has a position. */
  readonly position: SourcePosition | undefined;
  /** The standby's lag in ms at the command's time, once these changes are applied. */
  readonly ageMs: number | undefined;
  readonly bridgeMs: number;
  readonly bytes: Bytes;
  /** The changes in `bytes`, decoded. Only `bytes` is written to the log. */
  readonly changes: readonly StateChange[];
}

/** Carries changes of the source into a standby. */
export class FollowCommand extends CommandHead {
  readonly type = "follow";
  readonly follow: FollowFields;

  constructor(reader: ByteReader) {
    super(reader);
    this.follow = decodeFollowFields(reader);
  }
}

export function decodeFollowFields(reader: ByteReader): FollowFields {
  const [epoch, after, number, flags] = [reader.varint(), reader.varint(), reader.varint(), reader.u8()];
  if (flags > 7) throw new DecodeError(`a command has the unknown flags ${flags}`);
  const position = (flags & 2) === 0 ? undefined : decodePosition(reader);
  const [ageMs, bridgeMs] = (flags & 4) === 0 ? [undefined, 0] : [reader.varint(), reader.varint()];
  const bytes = reader.bytes();
  const changes = decodeMirrored(bytes);
  return { epoch, after, number, isFirst: (flags & 1) !== 0, position, ageMs, bridgeMs, bytes, changes };
}

export function encodeFollow(writer: ByteWriter, command: FollowFields): void {
  const { isFirst, position, ageMs } = command;
  for (const number of [command.epoch, command.after, command.number]) writer.varint(number);
  writer.u8(Number(isFirst) | (position === undefined ? 0 : 2) | (ageMs === undefined ? 0 : 4));
  if (position !== undefined) encodePosition(writer, position);
  if (ageMs !== undefined) for (const ms of [ageMs, command.bridgeMs]) writer.varint(ms);
  writer.bytes(command.bytes);
}
