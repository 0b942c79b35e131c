/**
 * The encoding of one member in the list of members. Fields are tagged, so that a later build can add new ones:
 *
 *     record = length varint, field*
 *     field  = tag u8, value bytes
 *     tag    = 1 node id, 8 bytes | 2 address | 3 peer address | 4 role u8 | 5 level u16 | 6 name | 7 etcd URL
 *            | 8 replaces, 8 bytes | 9 rejoins, varint* | 10 may leave, empty | 11 was replaced, empty
 *            | 12 peer URLs | 13 client URLs | 14 unclaimed, empty | 15 claimant, 8 bytes | 16 wants vote, empty
 *     URLs   = texts with a space between them
 *     role   = voter 0 | incoming 1 | outgoing 2 | learner 3
 *
 * Fields are sorted by tag. Node id and address are required. The peer address defaults to `address`, and the level to 1.
 * A removed member has no role. Fields with unknown tags are preserved unchanged when the list is rewritten.
 *
 * Example, a voter: 1D 01 08 0011223344556677 02 0E "127.0.0.1:5001" 04 01 00.
 */

import { isServerUrl, parseAddress } from "../../address/address.ts";
import { areClientUrls, arePeerUrls } from "../../address/member-url.ts";
import { isMemberName } from "../../address/server-name.ts";
import {
  type Bytes,
  concatBytes,
  emptyBytes,
  fromHex,
  fromUtf8Strict,
  toHex,
  toUtf8,
} from "../../lib/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../../lib/codec.ts";
import type { NodeId } from "../../raft/types.ts";
import type { FeatureLevel } from "../../wire/feature-level.ts";
import type { Profile } from "./profile.ts";

/**
 * Each member has one role. `incoming` and `outgoing` exist only in a joint configuration.
 *
 * - `voter`: votes
 * - `incoming`: was a learner before the change, and is a voter after it
 * - `outgoing`: was a voter before the change, and leaves the cluster after it
 * - `learner`: gets the log and does not vote
 */
export type MemberRole = "voter" | "incoming" | "outgoing" | "learner";

export interface MemberRecord extends Profile {
  readonly nodeId: NodeId;
  readonly role?: MemberRole;
  /** The member whose place this learner takes when it has caught up. */
  readonly replaces?: NodeId;
  /** When this member and its predecessors have rejoined, in seconds since 1970. Only the last day's times are kept. */
  readonly rejoins?: readonly number[];
  /**
   * The leader has allowed this member to set its corrupt data directory aside and rejoin. At most one member has this
   * approval.
   */
  readonly mayLeave?: true;
  /** Set on a removed member that a rejoining server has replaced, as opposed to one that an operator has removed. */
  readonly wasReplaced?: true;
  /** A reservation: no server has this id yet. `address` is that of the first peer URL. */
  readonly isUnclaimed?: true;
  /**
   * The random id of the data directory whose server has claimed this reserved member. Only that server may repeat the
   * claim.
   */
  readonly claimant?: NodeId;
  /** The learner was added as a voter, and becomes one when it has caught up. */
  readonly wantsVote?: true;
  /**
   * The encoded fields that a newer kvraft version has added. This version cannot decode them, and writes them back
   * unchanged.
   */
  readonly laterFields?: Bytes;
}

const tags = {
  nodeId: 1,
  address: 2,
  peerAddress: 3,
  role: 4,
  level: 5,
  name: 6,
  etcdUrl: 7,
  replaces: 8,
  rejoins: 9,
  mayLeave: 10,
  wasReplaced: 11,
  peerUrls: 12,
  clientUrls: 13,
  isUnclaimed: 14,
  claimant: 15,
  wantsVote: 16,
} as const;
const lastTag = tags.wantsVote;
const roles: readonly MemberRole[] = ["voter", "incoming", "outgoing", "learner"];
/**
 * The maximum size of one encoded member. This is much more than the fields of this build need, so that newer builds can
 * add fields.
 */
const recordBytesMax = 16_384;

export function writeMemberRecord(writer: ByteWriter, record: MemberRecord): void {
  const { nodeId, address, peerAddress, role, level, name, etcdUrl, laterFields } = record;
  const fields = new ByteWriter(64);
  const write = (tag: number, value: Bytes | undefined) => {
    if (value === undefined) return;
    fields.u8(tag);
    fields.bytes(value);
  };
  write(tags.nodeId, fromHex(nodeId));
  write(tags.address, toUtf8(address));
  write(tags.peerAddress, peerAddress === undefined ? undefined : toUtf8(peerAddress));
  write(tags.role, role === undefined ? undefined : Uint8Array.of(roles.indexOf(role)));
  write(tags.level, level === undefined ? undefined : Uint8Array.of(level & 0xff, level >>> 8));
  write(tags.name, name === undefined ? undefined : toUtf8(name));
  write(tags.etcdUrl, etcdUrl === undefined ? undefined : toUtf8(etcdUrl));
  write(tags.replaces, record.replaces === undefined ? undefined : fromHex(record.replaces));
  write(tags.rejoins, record.rejoins && bytesOfTimes(record.rejoins));
  write(tags.mayLeave, record.mayLeave && emptyBytes);
  write(tags.wasReplaced, record.wasReplaced && emptyBytes);
  write(tags.peerUrls, record.peerUrls && toUtf8(record.peerUrls.join(" ")));
  write(tags.clientUrls, record.clientUrls && toUtf8(record.clientUrls.join(" ")));
  write(tags.isUnclaimed, record.isUnclaimed && emptyBytes);
  write(tags.claimant, record.claimant === undefined ? undefined : fromHex(record.claimant));
  write(tags.wantsVote, record.wantsVote && emptyBytes);
  if (laterFields !== undefined) fields.raw(laterFields);
  writer.bytes(fields.view());
}

/** Decodes one entry of the list of members. Throws a DecodeError if it is malformed. */
export function readMemberRecord(reader: ByteReader): MemberRecord {
  const fields = new ByteReader(reader.bytes(recordBytesMax));
  const values = new Map<number, Bytes>();
  const later: Bytes[] = [];
  let previous = 0;
  while (fields.remaining > 0) {
    const start = fields.offset;
    const tag = fields.u8();
    if (tag <= previous) throw new DecodeError(`a member has the field ${tag} behind the field ${previous}`);
    previous = tag;
    const value = fields.bytes();
    if (tag <= lastTag) values.set(tag, value);
    else later.push(fields.source.slice(start, fields.offset));
  }
  const [nodeId, address] = [idOf(values.get(tags.nodeId)), addressOf(values.get(tags.address))];
  if (nodeId === undefined || address === undefined)
    throw new DecodeError("a member has no node id, or no address");
  const peerAddress = addressOf(values.get(tags.peerAddress));
  const role = roleOf(values.get(tags.role));
  const level = levelOf(values.get(tags.level));
  const name = nameOf(values.get(tags.name));
  const etcdUrl = urlOf(values.get(tags.etcdUrl));
  const [replaces, rejoins] = [idOf(values.get(tags.replaces)), values.get(tags.rejoins)];
  const peerUrls = urlsOf(values.get(tags.peerUrls), arePeerUrls);
  const clientUrls = urlsOf(values.get(tags.clientUrls), areClientUrls);
  const claimant = idOf(values.get(tags.claimant));
  return {
    nodeId,
    address,
    ...(peerAddress !== undefined && { peerAddress }),
    ...(role !== undefined && { role }),
    ...(level !== undefined && { level }),
    ...(name !== undefined && { name }),
    ...(etcdUrl !== undefined && { etcdUrl }),
    ...(replaces !== undefined && { replaces }),
    ...(rejoins !== undefined && { rejoins: timesOf(rejoins) }),
    ...(values.has(tags.mayLeave) && { mayLeave: true }),
    ...(values.has(tags.wasReplaced) && { wasReplaced: true }),
    ...(peerUrls && { peerUrls }),
    ...(clientUrls && { clientUrls }),
    ...(values.has(tags.isUnclaimed) && { isUnclaimed: true }),
    ...(claimant !== undefined && { claimant }),
    ...(values.has(tags.wantsVote) && { wantsVote: true }),
    ...(later.length > 0 && { laterFields: concatBytes(later) }),
  };
}

function idOf(value: Bytes | undefined): NodeId | undefined {
  if (value !== undefined && value.length !== 8) throw new DecodeError("the node id of a member is no id");
  return value && (toHex(value) as NodeId);
}

function bytesOfTimes(times: readonly number[]): Bytes {
  const writer = new ByteWriter();
  for (const time of times) writer.varint(time);
  return writer.take();
}

function timesOf(value: Bytes): number[] {
  const times: number[] = [];
  for (const reader = new ByteReader(value); reader.remaining > 0;) times.push(reader.varint());
  return times;
}

function addressOf(value: Bytes | undefined): string | undefined {
  const text = value && fromUtf8Strict(value);
  if (value !== undefined && (text === undefined || parseAddress(text) === undefined))
    throw new DecodeError("the address of a member is no host:port");
  return text;
}

function roleOf(value: Bytes | undefined): MemberRole | undefined {
  if (value === undefined) return undefined;
  const role = value.length === 1 ? roles[value[0]!] : undefined;
  if (role === undefined) throw new DecodeError("a member has an unknown role");
  return role;
}

function levelOf(value: Bytes | undefined): FeatureLevel | undefined {
  if (value !== undefined && value.length !== 2) throw new DecodeError("the level of a member is no u16");
  return value && new ByteReader(value).u16();
}

function urlOf(value: Bytes | undefined): string | undefined {
  const text = value && fromUtf8Strict(value);
  if (value !== undefined && (text === undefined || !isServerUrl(text)))
    throw new DecodeError("the etcd URL of a member is no URL");
  return text;
}

function urlsOf(value: Bytes | undefined, areValid: (urls: string[]) => boolean): string[] | undefined {
  const urls = value && (fromUtf8Strict(value) ?? "").split(" ");
  if (urls !== undefined && !areValid(urls)) throw new DecodeError("the URLs of a member are no URLs");
  return urls;
}

function nameOf(value: Bytes | undefined): string | undefined {
  const text = value && fromUtf8Strict(value);
  if (value !== undefined && (text === undefined || !isMemberName(text)))
    throw new DecodeError("a member has a name that no configuration can give");
  return text;
}
