/**
 * The payload format of a batch (one write to the Raft log): an optional hard state, then consecutive entries. Fields are
 * written as name:type, with the types of lib/codec.ts. Brackets mark optional parts, and numbers are literal bytes.
 *
 *     payload   = [hardState] entry*
 *     hardState = 01 term:varint hasVote:u8 [vote:id] commit:varint
 *     entry     = kind:u8 term:varint index:varint data:bytes
 *     kind      = 02 no-op | 03 command | 04 configuration
 *
 * AppendEntries messages encode their entries in the same way (replica/peers/raft-messages.ts).
 *
 * Example: the command "hi" of term 3 at index 300 is `03 03 AC 02 02 68 69`.
 */
import { type Bytes, copyBytes, emptyBytes } from "../lib/bytes.ts";
import { ByteReader, type ByteWriter, DecodeError } from "../lib/codec.ts";
import type { Entry, EntryKind, HardState, Index, NodeId, Term } from "../raft/types.ts";
import { payloadBytesMax } from "./batch.ts";

const hardStateType = 1;
const typeByKind: Record<EntryKind, number> = { noop: 2, command: 3, config: 4 };
const kindByType: readonly (EntryKind | undefined)[] = [undefined, undefined, "noop", "command", "config"];

/** The largest size of an entry without its data, in bytes: the kind, and three varints of at most 8 bytes. */
export const entryOverheadBytes = 25;
/** The maximum size of one entry's data, in bytes. Leaves room in a batch for the entry's other fields and a hard state. */
export const entryDataBytesMax = payloadBytesMax - 256;

export function writeHardState(writer: ByteWriter, state: HardState): void {
  writer.u8(hardStateType);
  writer.varint(state.term);
  writer.u8(state.vote === undefined ? 0 : 1);
  if (state.vote !== undefined) writer.id(state.vote);
  writer.varint(state.commit);
}

export function writeEntry(writer: ByteWriter, entry: Entry): void {
  writer.u8(typeByKind[entry.kind]);
  writer.varint(entry.term);
  writer.varint(entry.index);
  writer.bytes(entry.data);
}

/**
 * A cursor over encoded log entries. `next` decodes each entry into this object's fields, which avoids allocating an `Entry`
 * for it. Throws DecodeError for malformed input.
 */
export class EntryReader {
  kind: EntryKind = "noop";
  term: Term = 0;
  index: Index = 0;
  /** The data of the current entry: a view into the input buffer, not a copy. */
  data: Bytes = emptyBytes;
  readonly #reader: ByteReader;

  constructor(reader: ByteReader) {
    this.#reader = reader;
  }

  /** Moves to the next entry. Returns false after the last one. */
  next(): boolean {
    const reader = this.#reader;
    if (reader.remaining === 0) return false;
    const type = reader.u8();
    const kind = kindByType[type];
    if (kind === undefined) throw new DecodeError(`a record has the unknown type ${type}`);
    this.kind = kind;
    this.term = reader.varint();
    this.index = reader.varint();
    this.data = reader.bytes();
    return true;
  }

  /**
   * Returns the current entry with a copy of its data. Without the copy a small value would keep the whole batch in
   * memory.
   */
  entry(): Entry {
    return { kind: this.kind, term: this.term, index: this.index, data: copyBytes(this.data) };
  }
}

/**
 * Reads the payload of one batch (one write to the log). The constructor reads the hard state (term, vote and commit index),
 * and `next` reads the entries.
 */
export class RecordReader extends EntryReader {
  readonly hardState: HardState | undefined;

  constructor(payload: Bytes) {
    const reader = new ByteReader(payload);
    const hardState = payload[0] === hardStateType ? readHardState(reader) : undefined;
    super(reader);
    this.hardState = hardState;
  }
}

function readHardState(reader: ByteReader): HardState {
  reader.u8();
  const term = reader.varint();
  const hasVote = reader.u8();
  if (hasVote > 1) throw new DecodeError(`a hard state's vote flag is ${hasVote}, 0 or 1 is wanted`);
  const vote = hasVote === 1 ? (reader.id() as NodeId) : undefined;
  return { term, vote, commit: reader.varint() };
}
