/**
 * The file `identity`, which says to which node and cluster a data directory belongs. It is always replaced as a whole, and
 * has this format:
 *
 *     identity = "KVID", version u8 (5), state u8, place varint, node id, cluster id, members, origin, crc u32
 *     state    = alone 1 | forming 2 | formed 3 | joined 4 | restoring 5 | prepared 6
 *     origin   = 0 u8 | 1 u8, checksum text, servers text, level u16 | 2 u8, the same, founders
 *     founders = cluster id, count varint, (node id, host text, port u16, name text)*
 *
 * `place` is this server's zero-based index in the configured list of servers. The CRC covers all bytes before it.
 *
 * In the state `alone` (not in a cluster yet), the cluster id is zeros, and there are no members. In the states `restoring`
 * (a backup is being written into the directory) and `prepared` (the backup is completely written), the node id is zeros,
 * too.
 *
 * Only a directory that was restored from a backup has an `origin`. It holds the backup's checksum and feature level, and
 * the new cluster's list of servers. The directory keeps the origin after its cluster was formed.
 *
 * Example: a directory in the state `prepared` with `place` 1. Its backup has the checksum "a1b2" and feature level 1. The
 * new cluster's servers are a:1 and b:1.
 *
 *     4B 56 49 44  05  06  01  00 00 00 00 00 00 00 00  00 00 00 00 00 00 00 00  04 00 00
 *     01  04 61 31 62 32  07 61 3A 31 20 62 3A 31  01 00  crc
 */

import type { ListedServer } from "../../config/config.ts";
import type { Disk } from "../../env/disk/disk.ts";
import { replaceFile } from "../../env/disk/replace-file.ts";
import { advice } from "../../lib/advice.ts";
import { crc32 } from "../../lib/checksum.ts";
import { ByteReader, ByteWriter, DecodeError, readU32 } from "../../lib/codec.ts";
import { KvraftError } from "../../lib/error.ts";
import type { NodeId } from "../../raft/types.ts";
import { noId } from "../../rpc/hello.ts";
import type { FeatureLevel } from "../../wire/feature-level.ts";
import { type Members, noMembers, readMembers, writeMembers } from "../members/members.ts";

/**
 * How the node came into its cluster:
 *
 * - `alone`: the node is in no cluster yet.
 * - `forming`: the node has begun to form a cluster.
 * - `formed`: the node helped to form its cluster.
 * - `joined`: the node joined an existing cluster. Its identity file lists no members, because the log has them.
 */
export type FormationState = "alone" | "forming" | "formed" | "joined";

/**
 * The state of a data directory. A directory that is restored from a backup passes through two extra states before a server
 * first starts on it:
 *
 * - `restoring`: the backup is being written into the directory.
 * - `prepared`: the backup is completely written.
 */
export type IdentityState = FormationState | "restoring" | "prepared";

/** Describes the backup from which `kvraft snapshot restore` has filled this data directory. */
export interface Origin {
  /** The checksum of the backup: 64 hexadecimal digits. */
  readonly checksum: string;
  /** The addresses of the new cluster's servers, as configured when the backup was restored. */
  readonly servers: string;
  /** The feature level of the backup. A server may start on the restored directory only if it supports this level. */
  readonly level: FeatureLevel;
  /** The founding members, if the data directory was imported from etcd. They replace the setting `servers`. */
  readonly founders?: Founders;
}

/** The cluster that `etcdutl snapshot restore` has defined: its id, and its members with their peer addresses. */
export interface Founders {
  readonly clusterId: string;
  readonly servers: readonly (ListedServer & { readonly nodeId: NodeId })[];
}

export interface Identity<State extends IdentityState = FormationState> {
  readonly state: State;
  /** This server's zero-based index in the configured list of servers. */
  readonly place: number;
  readonly nodeId: NodeId;
  readonly clusterId: string;
  readonly members: Members;
  /** The backup from which the directory was made. Undefined for a directory that began empty. */
  readonly origin: Origin | undefined;
}

/** An `Identity` that also allows the states `restoring` and `prepared`. Only a directory made from a backup has them. */
export type DirectoryIdentity = Identity<IdentityState>;

const fileName = "identity";
const states: readonly (IdentityState | undefined)[] = [
  undefined,
  "alone",
  "forming",
  "formed",
  "joined",
  "restoring",
  "prepared",
];
/**
 * The maximum size of the text `Origin.servers` (a list of server addresses), in bytes. This is enough for a hundred long
 * host names.
 */
const textBytesMax = 32_768;

export function aloneIdentity(place: number, nodeId: NodeId, origin?: Origin): Identity {
  return { state: "alone", place, nodeId, clusterId: noId, members: noMembers, origin };
}

/**
 * Returns the identity for a data directory that no server has used yet. The directory gets its node id only when a server
 * starts on it. So each copy of the unused directory becomes a different node.
 */
export function unstartedIdentity(
  state: "restoring" | "prepared",
  place: number,
  origin: Origin,
): DirectoryIdentity {
  return { state, place, nodeId: noId as NodeId, clusterId: noId, members: noMembers, origin };
}

/** Whether a server has ever started on this data directory. A directory made from a backup has no node id until then. */
export function isStarted(identity: DirectoryIdentity): identity is Identity {
  return identity.state !== "restoring" && identity.state !== "prepared";
}

/**
 * Reads a data directory's identity file. Returns undefined if the file does not exist. Throws KvraftError: CORRUPTION for
 * corrupt bytes, FORMAT for an unknown version.
 */
export function readIdentity(disk: Disk, directory: string): DirectoryIdentity | undefined {
  const bytes = disk.read(`${directory}/${fileName}`);
  if (bytes === undefined) return undefined;
  try {
    if (bytes.length < 9 || readU32(bytes, 0) !== magic) throw new DecodeError("it does not begin with KVID");
    if (isOfVersion01(bytes))
      throw new KvraftError("FORMAT", {
        action: `use "${directory}"`,
        problem: "kvraft 0.1 wrote it",
        advice:
          'save it with "kvraft snapshot save FILE --data-dir DIR --uncommitted", move it away, and make a ' +
          'new directory with "kvraft snapshot restore FILE CONFIG"',
      });
    if (bytes[4] !== version && hasChecksum(bytes))
      throw new KvraftError("FORMAT", {
        action: `use "${directory}"`,
        problem: `its identity has format ${bytes[4]}, this build knows ${version}`,
        advice: "use the build that wrote it",
      });
    return decode(bytes);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw new KvraftError("CORRUPTION", {
      action: `read "${directory}/${fileName}"`,
      problem: error.message,
      advice: advice.replaceNode,
    });
  }
}

/** Whether these bytes are an intact identity file of version 0.1. `backup/version-0.1` reads such directories. */
export function isOfVersion01(bytes: Uint8Array): boolean {
  return bytes.length >= 9 && readU32(bytes, 0) === magic && bytes[4] === 2 && hasChecksum(bytes);
}

function hasChecksum(bytes: Uint8Array): boolean {
  const end = bytes.length - 4;
  return crc32(bytes.subarray(0, end), magic) === readU32(bytes, end);
}

/** Writes the identity, and returns when it is durable. */
export function writeIdentity(disk: Disk, directory: string, identity: DirectoryIdentity): void {
  const writer = new ByteWriter();
  writer.u32(magic);
  writer.u8(version);
  writer.u8(states.indexOf(identity.state));
  writer.varint(identity.place);
  writer.id(identity.nodeId);
  writer.id(identity.clusterId);
  writeMembers(writer, identity.members);
  writeOrigin(writer, identity.origin);
  writer.u32(crc32(writer.view(), magic));
  replaceFile(disk, directory, fileName, writer.take());
}

const version = 5;
/** "KVID" as a little-endian number. It is also the seed of the checksum. */
const magic = 0x4449_564b;

function decode(bytes: Uint8Array): DirectoryIdentity {
  if (!hasChecksum(bytes)) throw new DecodeError("its checksum fails");
  const reader = new ByteReader(bytes, 5, bytes.length - 4);
  const state = states[reader.u8()];
  if (state === undefined) throw new DecodeError("its state is unknown");
  const identity = {
    state,
    place: reader.varint(),
    nodeId: reader.id() as NodeId,
    clusterId: reader.id(),
    members: readMembers(reader),
    origin: readOrigin(reader),
  };
  reader.end();
  return identity;
}

function writeOrigin(writer: ByteWriter, origin: Origin | undefined): void {
  if (origin === undefined) return writer.u8(0);
  const { founders } = origin;
  writer.u8(founders === undefined ? 1 : 2);
  writer.text(origin.checksum);
  writer.text(origin.servers);
  writer.u16(origin.level);
  if (founders === undefined) return;
  writer.id(founders.clusterId);
  writer.varint(founders.servers.length);
  for (const { nodeId, host, port, name = "" } of founders.servers) {
    writer.id(nodeId);
    writer.text(host);
    writer.u16(port);
    writer.text(name);
  }
}

function readOrigin(reader: ByteReader): Origin | undefined {
  const kind = reader.u8();
  if (kind === 0) return undefined;
  const origin = { checksum: reader.text(64), servers: reader.text(textBytesMax), level: reader.u16() };
  if (kind !== 2) return origin;
  const clusterId = reader.id();
  const servers: Founders["servers"][number][] = [];
  for (let count = reader.varint(); count > 0; count--) {
    const server = { nodeId: reader.id() as NodeId, host: reader.text(textBytesMax), port: reader.u16() };
    const name = reader.text(textBytesMax);
    servers.push({ ...server, ...(name !== "" && { name }) });
  }
  return { ...origin, founders: { clusterId, servers } };
}
