/**
 * The encoded body of a `purge` command, and the payload of its result:
 *
 *     purge   := revision varint                  0 stands for the present revision
 *     payload := revision varint, index varint    the oldest revision that can be read now, and the command's log index
 */

import { type ByteReader, ByteWriter } from "../../lib/codec.ts";
import { CommandHead } from "../command-head.ts";
import { plainResult, type Result } from "../result.ts";
import type { State } from "../state.ts";
import { raiseCompactRevision } from "./compact.ts";

/**
 * Compacts the history, and has each member remove the discarded values from its files (replica/space/purge.ts). The state
 * keeps the command's index, so a member that gets a snapshot in place of the command purges too.
 */
export class PurgeCommand extends CommandHead {
  readonly type = "purge";
  readonly revision: number;

  constructor(reader: ByteReader) {
    super(reader);
    this.revision = reader.varint();
  }
}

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
