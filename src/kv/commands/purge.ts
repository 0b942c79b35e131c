import { ByteWriter } from "../../lib/codec.ts";
import type { PurgeCommand } from "../../wire/commands/purge.ts";
import { plainResult, type Result } from "../result.ts";
import type { State } from "../state.ts";
import { raiseCompactRevision } from "./compact.ts";

/**
 * Unlike `compact`, it accepts a revision that is already discarded, because its values may still be in files. After a
 * success, the caller must drop the payloads of the stored results.
 */
export function executePurge(state: State, command: PurgeCommand, index: number): Result {
  const revision = command.revision === 0 ? state.revision : command.revision;
  if (revision > state.revision) return plainResult("ErrRevision", state.revision);
  if (revision > state.compactRevision) raiseCompactRevision(state, revision);
  state.purgeIndex = index;
  const payload = new ByteWriter(16);
  payload.varint(state.compactRevision);
  payload.varint(index);
  return { status: "OK", revision: state.revision, payload: payload.take() };
}
