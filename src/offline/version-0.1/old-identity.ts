/**
 * The file `identity` of version 0.1:
 *
 *     identity = "KVID", version u8 (2), state u8, place varint, node id, cluster id, members, crc u32
 *     state    = alone 1 | forming 2 | formed 3 | joined 4
 */
import type { Disk } from "../../env/disk/disk.ts";
import { ByteReader } from "../../lib/codec.ts";
import type { NodeId } from "../../raft/types.ts";
import { isOfVersion01 } from "../../replica/datadir/identity.ts";

export interface OldIdentity {
  readonly nodeId: NodeId;
  readonly clusterId: string;
  /** Whether the node belongs to a cluster. Otherwise it has no data. */
  readonly isMember: boolean;
}

const formedState = 3;

/** Returns undefined unless the directory has an intact identity of version 0.1. */
export function readOldIdentity(disk: Disk, directory: string): OldIdentity | undefined {
  const bytes = disk.read(`${directory}/identity`);
  if (bytes === undefined || !isOfVersion01(bytes)) return undefined;
  const reader = new ByteReader(bytes, 5);
  const isMember = reader.u8() >= formedState;
  reader.varint();
  return { isMember, nodeId: reader.id() as NodeId, clusterId: reader.id() };
}
