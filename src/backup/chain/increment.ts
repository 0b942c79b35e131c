/** The bytes of an increment. FORMAT.md has the grammar. */
import { Sha256 } from "../../env/crypto/sha-256.ts";
import { compress, decompressWithin } from "../../env/tables/zstd.ts";
import { checkTime } from "../../kv/command-head.ts";
import { checkFeatureLevel, supportedLevel } from "../../kv/feature-level.ts";
import { decodeStateChange } from "../../kv/history/change-codec.ts";
import type { StateChange } from "../../kv/history/state-change.ts";
import { type Bytes, equalBytes, fromHex, toHex, toUtf8 } from "../../lib/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../../lib/codec.ts";
import { KvraftError } from "../../lib/error.ts";
import type { StateMark } from "../../replica/history/change-source.ts";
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

export interface Increment extends IncrementHead {
  readonly checksum: string;
  /** The results of `packBlock`. */
  readonly blocks: readonly Bytes[];
}

const magic = toUtf8("KVLG");
const [plainFormat, writerFormat] = [1, 2];
const writerBytesMax = 4096;
const checksumBytes = 32;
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

export function encodeIncrement(
  head: IncrementHead,
  blocks: readonly Bytes[],
): { bytes: Bytes; checksum: string } {
  const writer = new ByteWriter(blocks.reduce((sum, { length }) => sum + length + 8, 256));
  writer.raw(magic);
  writer.u8(head.writer === undefined ? plainFormat : writerFormat);
  for (const checksum of [head.chain, head.previous]) writer.raw(fromHex(checksum)!);
  for (const name of numberNames) writer.varint(head[name]);
  if (head.writer !== undefined) {
    writer.varint(head.bytesBefore ?? 0);
    writer.text(encodeWriter(head.writer));
  }
  for (const block of blocks) writer.bytes(block);
  const checksum = checksumOf(writer.view());
  writer.raw(fromHex(checksum)!);
  return { bytes: writer.view(), checksum };
}

/** Throws DecodeError if the file is damaged, and FORMAT or LEVEL if a later version has written it. */
export function decodeIncrement(bytes: Bytes): Increment {
  const content = bytes.subarray(0, -checksumBytes);
  const checksum = checksumOf(content);
  if (checksum !== toHex(bytes.subarray(-checksumBytes))) throw new DecodeError("its checksum fails");
  const reader = new ByteReader(content);
  if (!equalBytes(reader.raw(magic.length), magic)) throw new DecodeError("it is no increment");
  const found = reader.u8();
  if (found !== plainFormat && found !== writerFormat)
    throw new KvraftError(
      "FORMAT",
      `Cannot read an increment: it has format ${found}, ${plainFormat} and ${writerFormat} are known; ` +
        "use the build that wrote it",
    );
  const [chain, previous] = [toHex(reader.raw(checksumBytes)), toHex(reader.raw(checksumBytes))];
  const numbers = Object.fromEntries(numberNames.map((name) => [name, reader.varint()]));
  const head = { chain, previous, ...(numbers as Record<(typeof numberNames)[number], number>) };
  checkFeatureLevel("an increment", head.level, supportedLevel);
  for (const ms of [head.timeMs, head.clockMs]) checkTime(ms);
  const origin = found === writerFormat && {
    bytesBefore: reader.varint(),
    writer: decodeWriter(reader.text(writerBytesMax)),
  };
  const blocks: Bytes[] = [];
  while (reader.remaining > 0) blocks.push(reader.bytes());
  return { ...head, ...origin, checksum, blocks };
}

/** Yields the changes. Throws DecodeError unless they are exactly the revisions that the head names. */
export function* changesOfIncrement({ blocks, after, revision: last }: Increment): Generator<StateChange> {
  let revision = after;
  for (const block of blocks)
    for (const reader = new ByteReader(decompressWithin(block, blockBytesMax)); reader.remaining > 0; ) {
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
  if (revision !== last) throw new DecodeError(`it ends at revision ${revision}, and not at ${last}`);
}

function checksumOf(content: Bytes): string {
  const hash = new Sha256();
  hash.update(content);
  return hash.digestHex();
}
