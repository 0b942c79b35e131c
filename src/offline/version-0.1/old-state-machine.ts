/**
 * Replays the log of version 0.1 onto its store. The formats of the log and the store are today's. Their content is not:
 *
 *     command = version u8 (1), type u8, timeMs u53, session, principal bytes, key bytes, value bytes (only in a put)
 *     type    = put 1 | delete 2
 *     session = name bytes (empty: none) | name bytes, sequence varint, acknowledged varint, bornMs varint
 *     meta    = version u8 (2), revision varint, clockMs varint, bornFloorMs varint, hash u32
 */

import { oldLevel } from "../../backup/version-0.1/backup-fields.ts";
import { metaKey, sessionPrefix, userKey } from "../../kv/keys.ts";
import { encodeMeta, readMeta } from "../../kv/meta.ts";
import type { StateStore } from "../../kv/state-store.ts";
import { type Bytes, toHex } from "../../lib/bytes.ts";
import { ByteReader, DecodeError } from "../../lib/codec.ts";
import { KvraftError } from "../../lib/error.ts";
import type { Entry } from "../../raft/types.ts";
import type { SessionStamp } from "../../wire/command-head.ts";
import { OldSessions } from "./old-sessions.ts";

const putType = 1;
const deleteType = 2;

export class OldStateMachine {
  revision = 0;
  readonly #store: StateStore;
  readonly #sessions: OldSessions;
  #clockMs = 0;

  /** Throws CORRUPTION if the store does not hold a state of version 0.1. */
  constructor(store: StateStore) {
    this.#store = store;
    this.#sessions = decoding("the state", () => new OldSessions(this.#readMeta(), sessionsIn(store)));
  }

  /** Throws CORRUPTION for a command that version 0.1 cannot have written. */
  apply({ kind, index, data }: Entry): void {
    if (kind !== "command") return;
    const { timeMs, session, key, value } = decoding(`entry ${index}`, () => decodeCommand(data));
    this.#clockMs = Math.max(this.#clockMs, timeMs);
    if (session !== undefined && !this.#sessions.take(session, this.#clockMs)) return;
    if (value !== undefined) this.#store.put(key, value, ++this.revision);
    else if (this.#store.get(key) !== undefined) this.#store.delete(key, ++this.revision);
  }

  /** Writes the meta row in today's format, so that the rows of the store make an ordinary backup. */
  save(): void {
    const empty = readMeta({ get: () => undefined });
    const { revision } = this;
    const meta = encodeMeta({ ...empty, level: oldLevel, revision, clockMs: this.#clockMs });
    this.#store.put(metaKey, meta, revision);
  }

  /** Reads the revision and the clock. Returns `bornFloorMs`. */
  #readMeta(): number {
    const record = this.#store.get(metaKey);
    if (record === undefined) return 0;
    const reader = new ByteReader(record);
    const version = reader.u8();
    if (version !== 2) throw new DecodeError(`it has version ${version}, wanted 2`);
    this.revision = reader.varint();
    this.#clockMs = reader.varint();
    return reader.varint();
  }
}

/** Yields the stored sessions. Their names are in hexadecimal digits, like those of `decodeCommand`. */
function* sessionsIn(store: StateStore): Generator<[string, Bytes]> {
  const iterator = store.newIterator();
  try {
    for (iterator.seek(sessionPrefix); iterator.valid(); iterator.next()) {
      const key = iterator.key();
      if (key[0] !== sessionPrefix[0]) return;
      yield [toHex(key.subarray(1)), iterator.value()];
    }
  } finally {
    iterator.close();
  }
}

interface OldCommand {
  readonly timeMs: number;
  readonly session: SessionStamp | undefined;
  /** The key in the store. */
  readonly key: Bytes;
  /** Undefined for a delete. */
  readonly value: Bytes | undefined;
}

function decodeCommand(data: Bytes): OldCommand {
  const reader = new ByteReader(data);
  const [version, type] = [reader.u8(), reader.u8()];
  if (version !== 1 || (type !== putType && type !== deleteType))
    throw new DecodeError(`it is a command of version ${version} and type ${type}`);
  const timeMs = reader.u53();
  const name = toHex(reader.bytes());
  const session =
    name === ""
      ? undefined
      : { name, sequence: reader.varint(), acknowledged: reader.varint(), bornMs: reader.varint() };
  reader.bytes(); // The principal has no effect.
  const key = userKey(reader.bytes());
  const value = type === putType ? reader.bytes() : undefined;
  reader.end();
  return { timeMs, session, key, value };
}

function decoding<Result>(what: string, decode: () => Result): Result {
  try {
    return decode();
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw new KvraftError(
      "CORRUPTION",
      `Cannot read ${what} of version 0.1: ${error.message}; use another node's directory`,
    );
  }
}
