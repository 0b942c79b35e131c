import { ByteWriter } from "../../lib/codec.ts";
import type { CompactCommand } from "../../wire/commands/compact.ts";
import { wideLevel } from "../../wire/feature-level.ts";
import type { Status } from "../../wire/result-status.ts";
import type { Result } from "../result.ts";
import type { State } from "../state.ts";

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
