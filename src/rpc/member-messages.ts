/**
 * The requests that list or change the members. Any node answers the request Members. Only the leader answers the
 * others. They have this format (`head` is the request header of request.ts):
 *
 *     Members           = head                                       answer: JSON as bytes (see below)
 *     ChangeMembers     = head, promote, remove, replace, [peer]     answer: nothing, after the change is complete
 *     TransferLeader    = head, node id (zeros: any voter)           answer: nothing, after that node leads
 *     Join              = head, node id, address bytes, peer address bytes, level u16, name bytes,
 *                         [etcd URL bytes, [rejoin, [URLs]]]         answer: cluster id, [has predecessor u8, [id]]
 *     Permit            = as Join, with rejoin                       answer: cluster id, was voter u8, all hold u8
 *     rejoin            = old node id (zeros: unknown), rejoins per day varint, may be new u8
 *     URLs              = peer URLs bytes, client URLs bytes         each with spaces between them
 *     peer              = node id, kind u8 (update 0, add a voter 1, add a learner 2), peer URLs bytes
 *     promote, remove   = count varint, member*
 *     replace           = count varint, (old member, new member)*
 *     member            = node id, address bytes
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
 * With `rejoin`, the learner will replace the server's earlier member. Permit asks whether the server may set its damaged
 * data folder aside. `all hold` says that every other voter has the whole log up to the permit.
 *
 * With 0 rejoins per day, the server does not rejoin, and only `may be new` counts. A new server whose peer URL is reserved
 * claims that member, and the answer ends with the id that it has from then on. `peer` makes such a reservation, or changes
 * the peer URLs of a member; the three lists before it are then empty.
 *
 * The answer to Members is this JSON:
 *
 *     {"clusterId": "…", "leader": "host:port" or "", "leaderId"?: "…",
 *      "members": [{"nodeId": "…", "address": "host:port", "role": "voter" | "incoming" | "outgoing" | "learner",
 *                   "peerAddress"?: "host:port", "level"?: n, "name"?: "…", "etcdUrl"?: "…",
 *                   "match"?: n, "lag"?: n, "lagBytes"?: n, "behind"?: "…", "active"?: true}],
 *      "reserved"?: [{"nodeId": "…", "address": "host:port", "role": "voter" | "learner"}],
 *      "removed": [{"nodeId": "…", "address": "host:port", "name"?: "…"}]}
 *
 * `peerAddress` is missing when it equals the address, `level` when it is 1, and `name` when there is none. Only the leader
 * fills in these fields of a member:
 *
 * - match: the leader knows that the member has the log up to this index.
 * - lag, lagBytes: how many entries and about how many bytes of log the member lacks. For a voter, they and `match` are
 *   missing until it has confirmed an entry to this leader.
 * - behind: the reason why a learner cannot become a voter yet.
 * - active: the leader has received a message from the member within the last election timeout.
 *
 * During a change of the voters, `incoming` members vote only in the new configuration, and `outgoing` ones only in the old.
 *
 * `removed` lists the last few removed nodes, with the addresses that they had.
 */

import { type ByteReader, type ByteWriter, DecodeError } from "../lib/codec.ts";
import { areClientUrls, arePeerUrls, memberUrlsMax } from "../lib/member-url.ts";
import { noId } from "./hello.ts";
import type { RefusalReason } from "./reply.ts";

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
  readonly peer?: PeerUrlChange;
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
  /** The node id of the lost folder; zeros if it is unknown. */
  readonly oldId: string;
  readonly perDay: number;
  /** Whether the server becomes an ordinary learner if it has no predecessor. */
  readonly mayBeNew: boolean;
}

export function encodeChangeMembers(body: ByteWriter, change: ChangeMembers): void {
  body.varint(change.promote.length);
  for (const member of change.promote) writeMember(body, member);
  body.varint(change.remove.length);
  for (const member of change.remove) writeMember(body, member);
  body.varint(change.replace.length);
  for (const pair of change.replace) {
    writeMember(body, pair.old);
    writeMember(body, pair.new);
  }
  if (change.peer === undefined) return;
  body.id(change.peer.nodeId);
  body.u8(peerKinds.indexOf(change.peer.kind));
  body.text(change.peer.peerUrls.join(" "));
}

export function decodeChangeMembers(reader: ByteReader): ChangeMembers {
  const change = {
    promote: readList(reader, readMember),
    remove: readList(reader, readMember),
    replace: readList(reader, () => ({ old: readMember(reader), new: readMember(reader) })),
  };
  const isEmpty = change.promote.length + change.remove.length + change.replace.length === 0;
  const peer = isEmpty && reader.remaining > 0 ? readPeerChange(reader) : undefined;
  reader.end();
  return { ...change, ...(peer && { peer }) };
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
  if (!areValid(urls)) throw new DecodeError("its URLs are none");
  return urls;
}

export function encodeJoin(body: ByteWriter, join: Join): void {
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

export function decodeJoin(reader: ByteReader): Join {
  const [nodeId, address] = [reader.id(), reader.text(addressBytesMax)];
  const [peerAddress, level, name] = [reader.text(addressBytesMax), reader.u16(), reader.text(nameBytesMax)];
  const etcdUrl = reader.remaining > 0 ? reader.text(addressBytesMax) : "";
  const rejoin =
    reader.remaining > 0
      ? { oldId: reader.id(), perDay: reader.varint(), mayBeNew: reader.u8() !== 0 }
      : undefined;
  const [peerUrls, clientUrls] = [readUrls(reader, arePeerUrls), readUrls(reader, areClientUrls)];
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

/** Releases up to 0.6.0 send no reason with a refusal. Their texts can no longer change, so these stand for the reasons. */
export function reasonOfOlderLeader(text: string): RefusalReason | undefined {
  if (text.endsWith("was removed from the cluster; start with an empty folder")) return "removed";
  if (text.startsWith("Cannot remove all voters")) return "no-voter-left";
  return text.startsWith("Cannot change the members: only ") ? "no-quorum" : undefined;
}

function writeMember(body: ByteWriter, { nodeId, address }: NamedMember): void {
  body.id(nodeId);
  body.text(address);
}

function readMember(reader: ByteReader): NamedMember {
  return { nodeId: reader.id(), address: reader.text(addressBytesMax) };
}

function readList<T>(reader: ByteReader, read: (reader: ByteReader) => T): T[] {
  const list: T[] = [];
  const count = reader.varint();
  if (count > changedMax) throw new DecodeError(`the members to change are more than ${changedMax}`);
  while (list.length < count) list.push(read(reader));
  return list;
}

const addressBytesMax = 512;
const nameBytesMax = 255;
/** The maximum length of each list (`promote`, `remove`, `replace`) in a request. No real cluster comes close. */
const changedMax = 1024;
