/** The bytes of an increment. FORMAT.md has the grammar. */
import { noteGarbage } from "../../env/collector.ts";
import { Sha256 } from "../../env/crypto/sha-256.ts";
import { type FileParts, PartReader } from "../../env/storage/file-parts.ts";
import { compress, decompressWithin } from "../../env/tables/zstd.ts";
import { type Bytes, equalBytes, fromHex, toHex, toUtf8 } from "../../lib/bytes.ts";
import { crc32 } from "../../lib/checksum.ts";
import { ByteReader, ByteWriter, DecodeError } from "../../lib/codec.ts";
import { KvraftError } from "../../lib/error.ts";
import type { StateMark } from "../../replica/history/change-source.ts";
import { checkTime } from "../../wire/command-head.ts";
import { checkFeatureLevel, supportedLevel } from "../../wire/feature-level.ts";
import { decodeStateChange } from "../../wire/history/change-codec.ts";
import type { StateChange } from "../../wire/history/state-change.ts";
import { decodeWriter, encodeWriter, type Writer } from "../writer.ts";

export interface IncrementHead extends StateMark {
  /** The checksums of the chain's full backup, and of the file before this one. */
  readonly chain: string;
  readonly previous: string;
  readonly number: number;
  /** The increment has the revisions above `after`, up to `revision`. */
  readonly after: number;
  readonly revision: number;
  /** See `FeedPosition.stamp`. */
  readonly stamp: number;
  /** The wall time at which the state had that revision, and these leases and users. */
  readonly timeMs: number;
  /** Identifies the backup member that wrote the file. This field and `bytesBefore` are absent below feature level 8. */
  readonly writer?: Writer | undefined;
  /** The stored size of all earlier files of the chain, by which a listing shows that one was cut. */
  readonly bytesBefore?: number;
}

export interface Increment<Blocks = readonly Bytes[] | AsyncIterable<Bytes>> extends IncrementHead {
  readonly checksum: string;
  /** The results of `packBlock`. */
  readonly blocks: Blocks;
}

const magic = toUtf8("KVLG");
const [plainFormat, writerFormat] = [1, 2];
const writerBytesMax = 4096;
const checksumBytes = 32;
const headBytesMax = writerBytesMax + 256;
const varintBytesMax = 8;
const pieceBytes = 256 * 1024;
const numberNames = [
  "number",
  "after",
  "revision",
  "stamp",
  "timeMs",
  "index",
  "term",
  "level",
  "clockMs",
] as const;
/** Far more than the largest value. A forged block must not take all memory. */
const blockBytesMax = 256 * 1024 * 1024;

/** Compresses whole encoded changes. */
export function packBlock(changes: Bytes): Bytes {
  return compress(changes, 1);
}

/** Calls `blocks` once for the checksum, which the file's name needs, and again when the parts are iterated. */
export function encodeIncrement(
  head: IncrementHead,
  blocks: () => Iterable<Bytes>,
): { readonly parts: Iterable<Bytes>; readonly length: number; readonly checksum: string } {
  const hash = new Sha256();
  let length = checksumBytes;
  for (const part of partsBeforeChecksum(head, blocks())) {
    hash.update(part);
    length += part.length;
  }
  const checksum = hash.digestHex();
  function* parts(): Generator<Bytes> {
    yield* partsBeforeChecksum(head, blocks());
    yield fromHex(checksum)!;
  }
  return { parts: parts(), length, checksum };
}

function* partsBeforeChecksum(head: IncrementHead, blocks: Iterable<Bytes>): Generator<Bytes> {
  const writer = new ByteWriter();
  writer.raw(magic);
  writer.u8(head.writer === undefined ? plainFormat : writerFormat);
  for (const checksum of [head.chain, head.previous]) writer.raw(fromHex(checksum)!);
  for (const name of numberNames) writer.varint(head[name]);
  if (head.writer !== undefined) {
    writer.varint(head.bytesBefore ?? 0);
    writer.text(encodeWriter(head.writer));
  }
  yield writer.take();
  for (const block of blocks) {
    writer.varint(block.length);
    yield writer.take();
    yield block;
    noteGarbage(block.length);
  }
}

/** Throws DecodeError if the file is corrupt, and FORMAT or LEVEL if a later version has written it. */
export function decodeIncrement(bytes: Bytes): Increment<readonly Bytes[]> {
  const content = bytes.subarray(0, -checksumBytes);
  const hash = new Sha256();
  hash.update(content);
  const checksum = checkedDigest(hash, bytes.subarray(-checksumBytes));
  const reader = new ByteReader(content);
  const head = decodeHead(reader);
  const blocks: Bytes[] = [];
  while (reader.remaining > 0) blocks.push(reader.bytes());
  return { ...head, checksum, blocks };
}

/**
 * Like `decodeIncrement`, for a large file. The file is read once for its checksum, so that no change of a corrupt file is
 * applied, and again when its blocks are iterated. The CRC of each piece shows that the second read has the same bytes.
 */
export async function decodeIncrementParts(file: FileParts): Promise<Increment> {
  const [hash, reader, crcs] = [new Sha256(), new PartReader(file), [] as number[]];
  const start = (await reader.peek(headBytesMax + checksumBytes)).subarray(0, -checksumBytes).slice();
  let contentBytes = 0;
  for (;;) {
    const count = (await reader.peek(pieceBytes + checksumBytes)).length - checksumBytes;
    if (count <= 0) break;
    const piece = await reader.take(count);
    hash.update(piece);
    crcs.push(crc32(piece));
    contentBytes += count;
    noteGarbage(2 * count);
  }
  const checksum = checkedDigest(hash, await reader.take(checksumBytes));
  const headReader = new ByteReader(start);
  const head = decodeHead(headReader);
  const blocks = () => blocksIn(checkedPieces(file, crcs, contentBytes), headReader.offset, contentBytes);
  return { ...head, checksum, blocks: { [Symbol.asyncIterator]: blocks } };
}

async function* checkedPieces(
  file: FileParts,
  crcs: readonly number[],
  bytes: number,
): AsyncGenerator<Bytes> {
  const reader = new PartReader(file);
  for (const [at, crc] of crcs.entries()) {
    const piece = await reader.take(Math.min(pieceBytes, bytes - at * pieceBytes));
    if (crc32(piece) !== crc) throw new DecodeError("it has changed while it was read");
    yield piece;
  }
}

async function* blocksIn(content: FileParts, from: number, end: number): AsyncGenerator<Bytes> {
  const reader = new PartReader(content);
  await reader.take(from);
  for (let at = from; at < end;) {
    const prefix = new ByteReader(await reader.peek(varintBytesMax));
    const length = prefix.varint();
    at += prefix.offset + length;
    if (at > end) throw new DecodeError("its last block is cut short");
    await reader.take(prefix.offset);
    yield await reader.take(length);
  }
}

function checkedDigest(hash: Sha256, stored: Bytes): string {
  const checksum = hash.digestHex();
  if (checksum !== toHex(stored)) throw new DecodeError("its checksum fails");
  return checksum;
}

function decodeHead(reader: ByteReader): IncrementHead {
  if (!equalBytes(reader.raw(magic.length), magic)) throw new DecodeError("it is not an incremental backup");
  const found = reader.u8();
  if (found !== plainFormat && found !== writerFormat)
    throw new KvraftError(
      "FORMAT",
      `Cannot read an incremental backup: it has format ${found}, ` +
        `but this kvraft reads ${plainFormat} and ${writerFormat}; ` +
        "use the build that wrote it",
    );
  const [chain, previous] = [toHex(reader.raw(checksumBytes)), toHex(reader.raw(checksumBytes))];
  const numbers = Object.fromEntries(numberNames.map((name) => [name, reader.varint()]));
  const head = { chain, previous, ...(numbers as Record<(typeof numberNames)[number], number>) };
  checkFeatureLevel("an incremental backup", head.level, supportedLevel);
  for (const ms of [head.timeMs, head.clockMs]) checkTime(ms);
  const origin = found === writerFormat && {
    bytesBefore: reader.varint(),
    writer: decodeWriter(reader.text(writerBytesMax)),
  };
  return { ...head, ...origin };
}

/**
 * Yields the changes of each block, which the caller must iterate before it asks for the next block. Throws DecodeError
 * unless the changes are exactly the revisions that the head names.
 */
export async function* changesOfIncrement({
  blocks,
  after,
  revision: last,
}: Increment): AsyncGenerator<Iterable<StateChange>> {
  let revision = after;
  function* changesIn(reader: ByteReader): Generator<StateChange> {
    while (reader.remaining > 0) {
      const change = decodeStateChange(reader);
      if (change.kind === "revision" && (change.revision !== ++revision || revision > last))
        throw new DecodeError(`revision ${change.revision} is out of order`);
      if (
        ("key" in change && revision === after) ||
        (change.kind === "put" && change.record.modified !== revision)
      )
        throw new DecodeError("a key in an incremental backup belongs to no revision of that file");
      yield change;
    }
  }
  for await (const block of blocks) {
    const changes = decompressWithin(block, blockBytesMax);
    yield changesIn(new ByteReader(changes));
    noteGarbage(2 * (block.length + changes.length));
  }
  if (revision !== last) throw new DecodeError(`it ends at revision ${revision}, and not at ${last}`);
}
