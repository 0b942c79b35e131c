/** The command that deletes one key. Its encoded body is the key, prefixed with its length. */
import type { Bytes } from "../../lib/bytes.ts";
import type { ByteReader, ByteWriter } from "../../lib/codec.ts";
import { CommandHead } from "../command-head.ts";
import { historyLevel } from "../feature-level.ts";
import { userKey } from "../keys.ts";
import { plainResult, type Result } from "../result.ts";
import type { State } from "../state.ts";

export class DeleteCommand extends CommandHead {
  readonly type = "delete";
  readonly key: Bytes;

  constructor(reader: ByteReader) {
    super(reader);
    this.key = reader.bytes();
  }
}

export function encodeDelete(writer: ByteWriter, command: DeleteCommand): void {
  writer.bytes(command.key);
}

export function checkDelete(reader: ByteReader): void {
  reader.skip();
}

/** Deletes a key. When there is no such key, nothing changes, and the status is ErrNoKey. */
export function executeDelete(state: State, command: DeleteCommand): Result {
  const key = userKey(command.key);
  if (state.store.getHead(key) === undefined) return plainResult("ErrNoKey", state.revision);
  state.store.delete(key, ++state.revision);
  state.leases.detach(command.key, state.revision);
  if (state.featureLevel >= historyLevel) state.events.add(state.revision, "delete", command.key, 0, true);
  return plainResult("OK", state.revision);
}
