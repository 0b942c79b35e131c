/** Sets the value of one key. The encoded body is: key bytes, value bytes. */
import type { Bytes } from "../../lib/bytes.ts";
import type { ByteReader, ByteWriter } from "../../lib/codec.ts";
import { CommandHead } from "../command-head.ts";
import { historyLevel } from "../feature-level.ts";
import { userKey } from "../keys.ts";
import { plainResult, type Result } from "../result.ts";
import type { State } from "../state.ts";

export class PutCommand extends CommandHead {
  readonly type = "put";
  readonly key: Bytes;
  /** The value to store. It is a view into the encoded command, not a copy. */
  readonly value: Bytes;

  constructor(reader: ByteReader) {
    super(reader);
    this.key = reader.copiedBytes();
    this.value = reader.bytes();
  }
}

export function encodePut(writer: ByteWriter, command: PutCommand): void {
  writer.bytes(command.key);
  writer.bytes(command.value);
}

export function checkPut(reader: ByteReader): void {
  reader.skip();
  reader.skip();
}

/** Sets the value of a key, and removes its time to live. The key leaves its lease, unless it is pinned to it. */
export function executePut(state: State, command: PutCommand): Result {
  const { key, value } = command;
  const lease = state.leases.pinnedLeaseOf(key);
  state.store.put(userKey(key), value, ++state.revision, lease === undefined ? undefined : { lease });
  if (lease === undefined) state.leases.detach(key, state.revision);
  if (state.featureLevel >= historyLevel) state.events.put(state.revision, key, value.length);
  return plainResult("OK", state.revision);
}
