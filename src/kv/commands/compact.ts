/**
 * The encoded body of a `compact` command, and the payload of its result:
 *
 *     compact := revision varint            0 stands for the present revision
 *     payload := revision varint, [1]       the oldest revision that can be read now; from level 5 on, 1 if it was so before
 */

import { type ByteReader, ByteWriter } from "../../lib/codec.ts";
import { CommandHead } from "../command-head.ts";
import { wideLevel } from "../feature-level.ts";
import type { Result } from "../result.ts";
import type { Status } from "../result-status.ts";
import type { State } from "../state.ts";

/**
 * Compacts the history: `revision` becomes the oldest revision that can be read. The store may then free the space of older
 * values and events.
 */
export class CompactCommand extends CommandHead {
  readonly type = "compact";
  readonly revision: number;

  constructor(reader: ByteReader) {
    super(reader);
    this.revision = reader.varint();
  }
}

export function encodeCompact(writer: ByteWriter, command: Pick<CompactCommand, "revision">): void {
  writer.varint(command.revision);
}

export function checkCompact(reader: ByteReader): void {
  reader.varint();
}

/**
 * Discards the history before `command.revision`. If that revision is already discarded or does not exist yet, changes
 * nothing and returns ErrRevision.
 */
export function executeCompact(state: State, command: CompactCommand): Result {
  const revision = command.revision === 0 ? state.revision : command.revision;
  const isPossible = revision >= state.compactRevision && revision <= state.revision;
  const isRepeated = revision === state.compactRevision && state.featureLevel >= wideLevel;
  if (isPossible) raiseCompactRevision(state, revision);
  const status: Status = isPossible ? "OK" : "ErrRevision";
  const payload = new ByteWriter(8);
  payload.varint(state.compactRevision);
  if (isRepeated) payload.u8(1);
  return { status, revision: state.revision, payload: payload.take() };
}

export function raiseCompactRevision(state: State, revision: number): void {
  state.events.listener?.compacting(revision);
  for (const listener of state.compactionListeners) listener(revision);
  state.compactRevision = revision;
  state.store.raiseHistoryFloor(revision);
}
