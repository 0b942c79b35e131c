/**
 * Reads the write-ahead log that `etcdutl snapshot restore` leaves: the ids, one entry of term 1 for each member, and a mark
 * of a snapshot after these. Zeros follow the last frame.
 *
 *     frame := length u56, (128 + padding, or 0) u8, WalRecord, padding
 *
 * The checksum of a record is the CRC-32C of the data of all records up to it.
 */
import type { Disk } from "../../env/disk/disk.ts";
import { withFile } from "../../env/disk/with-file.ts";
import { type Bytes, fromUtf8 } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { decode } from "../wire/decode.ts";
import type { Message } from "../wire/messages.ts";
import type { ReadableFile } from "./bolt-file.ts";

export interface RestoredMember {
  readonly nodeId: string;
  readonly name: string;
  readonly peerUrl: string;
}

export interface RestoredWal {
  readonly clusterId: string;
  /** In the order of their ids, on every machine. */
  readonly members: readonly RestoredMember[];
  /** The position of the directory's own member. */
  readonly place: number;
}

const firstName = "0000000000000000-0000000000000000.wal";
const recordTypes = { metadata: 1n, entry: 2n, snapshot: 5n } as const;
const confChange = 1;
const recordBytesMax = 64 * 1024;

/** Returns "used" if etcd has run with this log. Throws DecodeError if it is corrupt or incomplete. */
export function readRestoredWal(disk: Disk, directory: string): RestoredWal | "missing" | "used" {
  const names = disk.list(directory).filter((name) => name.endsWith(".wal"));
  if (names.length === 0) return "missing";
  if (names.some((name) => name !== firstName)) return "used";
  return withFile(disk, `${directory}/${firstName}`, readRecords);
}

function readRecords(file: ReadableFile): RestoredWal | "used" {
  const members: RestoredMember[] = [];
  let ids: Message<"WalMetadata"> | undefined;
  let isComplete = false;
  for (const { type, data } of recordsOf(file)) {
    if (isComplete) return "used";
    if (type === recordTypes.metadata) ids = decode("WalMetadata", data);
    else if (type === recordTypes.snapshot)
      isComplete = members.length > 0 && decode("WalSnapshot", data).index === BigInt(members.length);
    else if (type === recordTypes.entry) {
      const entry = decode("WalEntry", data);
      if (entry.type !== confChange || entry.term !== 1n) return "used";
      members.push(memberOf(decode("WalConfChange", entry.data)));
    }
  }
  const place = members.findIndex(({ nodeId }) => nodeId === hexOf(ids?.nodeId ?? 0n));
  if (!isComplete || ids === undefined || place < 0)
    throw new DecodeError("the WAL is not one that a finished etcdutl snapshot restore leaves");
  return { clusterId: hexOf(ids.clusterId), members, place };
}

function* recordsOf(file: ReadableFile): Generator<Message<"WalRecord">> {
  for (let at = 0, crc = 0; ;) {
    const head = Buffer.from(file.read(at, 8));
    if (head.every((byte) => byte === 0)) return;
    const length = head.length === 8 ? head.readUIntLE(0, 6) : Number.POSITIVE_INFINITY;
    if (length > recordBytesMax) throw new DecodeError("a record has an impossible length");
    const record = decode("WalRecord", file.read(at + 8, length));
    crc = crc32c(record.data, crc);
    if (crc !== record.crc) throw new DecodeError("the checksum of a record fails");
    yield record;
    at += 8 + length + (head[7]! & 7);
  }
}

function memberOf({ nodeId, context }: Message<"WalConfChange">): RestoredMember {
  try {
    const { name, peerURLs } = JSON.parse(fromUtf8(context)) as { name: unknown; peerURLs: unknown[] };
    const [peerUrl] = peerURLs;
    if (typeof name === "string" && typeof peerUrl === "string")
      return { nodeId: hexOf(nodeId), name, peerUrl };
  } catch {
    // The member's context is not JSON of the expected form. The error below reports that.
  }
  throw new DecodeError("a member has no name, or no peer URL");
}

function hexOf(id: bigint): string {
  return id.toString(16).padStart(16, "0");
}

function crc32c(bytes: Bytes, before: number): number {
  let crc = ~before;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f6_3b78 : 0);
  }
  return ~crc >>> 0;
}
