/**
 * The calls that list or change the members. Any node answers Members. Only the leader answers the others.
 *
 *     Join, Approval = node id, address bytes, peer address bytes, level u16, name bytes, [etcd URL bytes, [rejoin, [URLs]]]
 *     rejoin       = old node id (zeros: unknown), rejoins per day varint, may be new u8
 *     URLs         = peer URLs bytes, client URLs bytes         each with spaces between them
 *
 * ChangeMembers promotes learners to voters, removes members, and replaces voters with learners, all in one change by joint
 * consensus. Each item must be possible or already done. Otherwise the leader refuses the whole change with ErrMembers:
 *
 * - promote: the node must be a learner (already done: it is a voter).
 * - remove: the node must be a member (already done: it was removed).
 * - replace: the old node must be a voter and the new one a learner (already done: the old node was removed, and the new one
 *   is a voter).
 *
 * The address in `member` is a safety check: unless it is empty, it must equal the member's current address. The leader
 * refuses with ErrBehind while a learner has not caught up, and with ErrBusy while another change is running. If the change
 * is already done, the leader answers OK and changes nothing.
 *
 * Example, the arguments of "replace node 1 at a:1 by node 2 at any address":
 *
 *     00       00      01       00 00 00 00 00 00 00 01  03 61 3A 31  00 00 00 00 00 00 00 02  00
 *     promote  remove  replace  old id                   "a:1"        new id                   ""
 *
 * A node without data sends Join to become a learner. A member sends Join to change its record in the list of members: its
 * address for clients, its address for other members (the peer address), the highest feature level that it supports, and its
 * name. The peer address and the name may be empty. A later build may add fields after these.
 *
 * With `rejoin`, the learner will replace the server's earlier member. Approval asks whether the server may set its corrupt
 * data directory aside.
 *
 * With 0 rejoins per day, the server does not rejoin, and only `may be new` counts. A new server whose peer URL is reserved
 * claims that member, and the answer ends with the id that it has from then on. `peer` makes such a reservation, or changes
 * the peer URLs of a member; the three lists before it are then empty.
 */

import { areClientUrls, arePeerUrls, memberUrlsMax } from "../../address/member-url.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import { noId } from "../../rpc/hello.ts";
import { method } from "../../rpc/method.ts";
import { declareCall } from "../call.ts";
import { type Codec, codec } from "../codec.ts";

/** Identifies a member in a membership change. */
export interface NamedMember {
  readonly nodeId: string;
  /**
   * The `host:port` that the caller expects the member to have. As a safety check, the leader refuses the request if the
   * member's address is different. Pass "" to skip the check.
   */
  readonly address: string;
}

export interface Replacement {
  readonly old: NamedMember;
  readonly new: NamedMember;
}

const peerKinds = ["update", "add-voter", "add-learner"] as const;

/** Reserves a member, or changes the peer URLs of one. The caller draws the new id, so that it can repeat the request. */
export interface PeerUrlChange {
  readonly kind: (typeof peerKinds)[number];
  readonly nodeId: string;
  readonly peerUrls: readonly string[];
}

export interface ChangeMembers {
  /** Learners that become voters. */
  readonly promote: readonly NamedMember[];
  /** Members that leave. */
  readonly remove: readonly NamedMember[];
  /** Voters that leave, each with the learner that takes its place. */
  readonly replace: readonly Replacement[];
  readonly peer?: PeerUrlChange | undefined;
}

export interface Join {
  readonly nodeId: string;
  /** `host:port` at which clients reach the node. */
  readonly address: string;
  /** `host:port` at which the other members reach the node. Absent when it is the same as `address`. */
  readonly peerAddress?: string;
  /** The highest feature level that the node supports. Absent for level 1. */
  readonly level?: number;
  readonly name?: string;
  readonly etcdUrl?: string;
  readonly peerUrls?: readonly string[];
  readonly clientUrls?: readonly string[];
  readonly rejoin?: Rejoin;
  /** The server joins only with a reservation. With `rejoin`, `mayBeNew` says this. */
  readonly needsReservation?: boolean;
}

export interface Rejoin {
  /** The node id that the server had before it lost its data directory; zeros if unknown. */
  readonly oldId: string;
  readonly perDay: number;
  /** Whether the server becomes an ordinary learner if it has no predecessor. */
  readonly mayBeNew: boolean;
}

export interface JoinAnswer {
  readonly clusterId: string;
  /**
   * Whether the joining server will replace an earlier member. Absent unless it has asked to rejoin or has claimed a
   * reserved member.
   */
  readonly hasPredecessor: boolean | undefined;
  /** The id of the reserved member that the server has claimed. */
  readonly claimedId: string | undefined;
}

export interface ApprovalAnswer {
  readonly clusterId: string;
  readonly wasVoter: boolean;
  /** Whether every other voter has the whole log up to the approval. */
  readonly allHold: boolean;
}

const addressBytesMax = 512;
const nameBytesMax = 255;
/** The maximum length of each list (`promote`, `remove`, `replace`) in a request. No real cluster comes close. */
const changedMax = 1024;

const { struct, checked, trailing, id, flag } = codec;
const member = struct<NamedMember>({ nodeId: id, address: codec.text(addressBytesMax) });
const listOf = <Item>(item: Codec<Item>) => codec.list(item, changedMax, "the members to change");
const change = struct<ChangeMembers>({
  promote: listOf(member),
  remove: listOf(member),
  replace: listOf(struct({ old: member, new: member })),
  peer: trailing({ write: writePeerChange, read: readPeerChange }),
});
const join: Codec<Join> = { write: writeJoin, read: readJoin };
const changing = { route: "leader", servers: ["member"], isChange: () => true } as const;

export const memberCalls = {
  /** The answer is a `MemberReport` as JSON. A follower could give it, but only the leader knows each member's progress. */
  members: declareCall({
    id: method.members,
    request: codec.ignored,
    response: codec.text(),
    permission: "members",
    route: "prefers-leader",
    servers: ["member"],
  }),
  changeMembers: declareCall({
    ...changing,
    id: method.changeMembers,
    request: checked(change, ({ promote, remove, replace, peer }) => {
      const isAlone = promote.length + remove.length + replace.length === 0;
      return peer !== undefined && !isAlone && "it changes both peer URLs and members";
    }),
    response: codec.nothing,
    permission: "change-members",
    audit: (change) => ({ change }),
  }),
  /** The request is a node id, or zeros for any voter. The answer comes when that node leads. */
  transferLeader: declareCall({
    ...changing,
    id: method.transferLeader,
    request: id,
    response: codec.nothing,
    permission: "transfer-leader",
    audit: (to) => ({ to }),
  }),
  join: declareCall({
    ...changing,
    id: method.join,
    request: join,
    response: struct<JoinAnswer>({ clusterId: id, hasPredecessor: trailing(flag), claimedId: trailing(id) }),
    permission: "join",
    servers: ["member", "joiner"],
    audit: (server) => ({ server }),
  }),
  approval: declareCall({
    id: method.approval,
    request: checked(join, ({ rejoin }) => rejoin === undefined && "it names no data directory"),
    response: struct<ApprovalAnswer>({ clusterId: id, wasVoter: flag, allHold: flag }),
    permission: "join",
    route: "local",
    servers: ["joiner"],
  }),
};

function writePeerChange(body: ByteWriter, { nodeId, kind, peerUrls }: PeerUrlChange): void {
  body.id(nodeId);
  body.u8(peerKinds.indexOf(kind));
  body.text(peerUrls.join(" "));
}

function readPeerChange(reader: ByteReader): PeerUrlChange {
  const [nodeId, kind, peerUrls] = [reader.id(), peerKinds[reader.u8()], readUrls(reader, arePeerUrls)];
  if (nodeId === noId || kind === undefined || peerUrls === undefined)
    throw new DecodeError("a change of peer URLs needs an id, a known kind and a URL");
  return { kind, nodeId, peerUrls };
}

function readUrls(reader: ByteReader, areValid: (urls: string[]) => boolean): string[] | undefined {
  const text = reader.remaining > 0 ? reader.text(memberUrlsMax * addressBytesMax) : "";
  if (text === "") return undefined;
  const urls = text.split(" ");
  if (!areValid(urls)) throw new DecodeError("its URLs are invalid");
  return urls;
}

function writeJoin(body: ByteWriter, join: Join): void {
  body.id(join.nodeId);
  body.text(join.address);
  body.text(join.peerAddress ?? "");
  body.u16(join.level ?? 1);
  body.text(join.name ?? "");
  const { etcdUrl, peerUrls = [], clientUrls = [], needsReservation = false } = join;
  const hasUrls = peerUrls.length + clientUrls.length > 0;
  const noRejoin = { oldId: noId, perDay: 0, mayBeNew: !needsReservation };
  const rejoin = join.rejoin ?? (hasUrls || needsReservation ? noRejoin : undefined);
  if ((etcdUrl ?? rejoin) !== undefined) body.text(etcdUrl ?? "");
  if (rejoin === undefined) return;
  body.id(rejoin.oldId);
  body.varint(rejoin.perDay);
  body.u8(Number(rejoin.mayBeNew));
  if (hasUrls) for (const urls of [peerUrls, clientUrls]) body.text(urls.join(" "));
}

function readJoin(reader: ByteReader): Join {
  const [nodeId, address] = [reader.id(), reader.text(addressBytesMax)];
  const [peerAddress, level, name] = [reader.text(addressBytesMax), reader.u16(), reader.text(nameBytesMax)];
  const etcdUrl = reader.remaining > 0 ? reader.text(addressBytesMax) : "";
  const rejoin =
    reader.remaining > 0
      ? { oldId: reader.id(), perDay: reader.varint(), mayBeNew: reader.u8() !== 0 }
      : undefined;
  const [peerUrls, clientUrls] = [readUrls(reader, arePeerUrls), readUrls(reader, areClientUrls)];
  reader.rest();
  return {
    nodeId,
    address,
    ...(peerAddress !== "" && { peerAddress }),
    ...(level > 1 && { level }),
    ...(name !== "" && { name }),
    ...(etcdUrl !== "" && { etcdUrl }),
    ...(peerUrls && { peerUrls }),
    ...(clientUrls && { clientUrls }),
    ...(rejoin && rejoin.perDay > 0 && { rejoin }),
    ...(rejoin?.perDay === 0 && !rejoin.mayBeNew && { needsReservation: true }),
  };
}
