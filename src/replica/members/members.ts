/**
 * The encoding of the cluster's members in a configuration entry of the Raft log. A new cluster's log begins with such an
 * entry. Current members come first, then removed ones:
 *
 *     members = version u8 (4), count varint, record*, removedCount varint, record*
 *
 * member-record.ts describes a record. Members are listed in the order of joining. Example, one voter:
 *
 *     04  01  1D 01 08 00 11 22 33 44 55 66 77 02 0E "127.0.0.1:5001" 04 01 00  00
 *
 * Two members may have the same address. This happens when a server has lost its directory: it joins as a new node at the
 * address of the old one.
 */
import type { Bytes } from "../../lib/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../../lib/codec.ts";
import type { Configuration } from "../../raft/types.ts";
import { type MemberRecord, type MemberRole, readMemberRecord, writeMemberRecord } from "./member-record.ts";

export interface Member extends MemberRecord {
  readonly role: MemberRole;
}

/** A node that was removed from the cluster. Its last name and address are kept so that operators can still refer to it. */
export type RemovedMember = Pick<MemberRecord, "nodeId" | "address" | "name" | "wasReplaced" | "laterFields">;

/** Raft's `Configuration` (the ids of voters and learners), plus each member's record and the recently removed nodes. */
export interface Members extends Configuration {
  readonly list: readonly Member[];
  /**
   * The reserved members: added by peer URL, but not yet claimed by a server. They are kept out of `list`, so that nothing
   * dials, counts or awaits them.
   */
  readonly reserved: readonly Member[];
  /** The last removed nodes, the newest at the end. When a removed node connects, it is told about its removal. */
  readonly removed: readonly RemovedMember[];
}

/**
 * The cluster remembers this many removed nodes, so that it can tell them of their removal when they connect. It forgets the
 * oldest first, and recognises a forgotten node by `Hello.memberAt`.
 */
export const removedMax = 64;
const version = 4;

export const noMembers: Members = membersOf([], []);

export function membersOf(
  list: readonly Member[],
  removed: readonly RemovedMember[],
  reserved: readonly Member[] = [],
): Members {
  const idsOf = (...wanted: readonly MemberRole[]) =>
    list.filter(({ role }) => wanted.includes(role)).map(({ nodeId }) => nodeId);
  const isJoint = list.some(({ role }) => role === "incoming" || role === "outgoing");
  return {
    list,
    reserved,
    removed: removed.slice(-removedMax),
    incoming: idsOf("voter", "incoming"),
    outgoing: isJoint ? idsOf("voter", "outgoing") : [],
    learners: idsOf("learner"),
  };
}

/** Returns a copy of `members` with other lists. */
export function withLists(
  members: Members,
  lists: Partial<Pick<Members, "list" | "removed" | "reserved">>,
): Members {
  const { list, removed, reserved } = { ...members, ...lists };
  return membersOf(list, removed, reserved);
}

/** Returns the members and the reservations. */
export function recordsOf({ list, reserved }: Members): Member[] {
  return [...list, ...reserved];
}

export function encodeMembers(members: Members): Bytes {
  const writer = new ByteWriter();
  writeMembers(writer, members);
  return writer.take();
}

/** Decodes the cluster's members from the data of a configuration entry. Throws a DecodeError if it is malformed. */
export function decodeMembers(bytes: Bytes): Members {
  const reader = new ByteReader(bytes);
  const members = readMembers(reader);
  reader.end();
  return members;
}

export function writeMembers(writer: ByteWriter, members: Members): void {
  writer.u8(version);
  for (const records of [recordsOf(members), members.removed]) {
    writer.varint(records.length);
    for (const record of records) writeMemberRecord(writer, record);
  }
}

export function readMembers(reader: ByteReader): Members {
  const found = reader.u8();
  if (found !== version)
    throw new DecodeError(`the member list has format version ${found}, but this kvraft reads ${version}`);
  const list: Member[] = [];
  for (let count = reader.varint(); count > 0; count--) {
    const record = readMemberRecord(reader);
    if (record.role === undefined) throw new DecodeError(`the member ${record.nodeId} has no role`);
    if (record.isUnclaimed && record.role !== "learner")
      throw new DecodeError(`the unclaimed member ${record.nodeId} is no learner`);
    list.push({ ...record, role: record.role });
  }
  const removed: RemovedMember[] = [];
  for (let count = reader.varint(); count > 0; count--) {
    const record = readMemberRecord(reader);
    if (record.role !== undefined) throw new DecodeError(`the removed member ${record.nodeId} has a role`);
    removed.push(record);
  }
  return membersOf(
    list.filter(({ isUnclaimed }) => !isUnclaimed),
    removed,
    list.filter(({ isUnclaimed }) => isUnclaimed),
  );
}

export function wasRemoved({ removed }: Members, nodeId: string): boolean {
  return removed.some((gone) => gone.nodeId === nodeId);
}
