/**
 * The handshake. The connecting side sends a `hello` frame, and the server answers with a `helloReply` frame. Their bodies
 * have this format in every protocol version (`id` is 8 bytes; `bytes` is a varint length followed by that many bytes):
 *
 *     hello      = "KVRF" versionMin:u8 versionMax:u8 role:u8 purpose:u8 clusterId:id nodeId:id field*
 *     helloReply = "KVRF" code:u8 version:u8 clusterId:id nodeId:id timeMs:u53 keyBytesMax:u32 valueBytesMax:u32 field*
 *     role       = peer 1 | client 2
 *     purpose    = control 1 | bulk 2 | client 3 | form 4 | join 5 | locate 6
 *     code       = accepted 0, or the reason of a refusal: see `helloCodes`
 *     field      = tag:u8 bytes
 *
 *     tag  sent in  content of the field
 *     1    reply    the text of a refusal
 *     2    reply    the leader's address, host:port
 *     3    reply    the server's boot id, 16 hexadecimal digits
 *     4    reply    the members' addresses, host:port separated by spaces
 *     5    hello    the sender's address for other members, host:port
 *     6    both     the sender's boot (number varint, id), then its term varint and last log index varint at startup
 *     7    hello    the sender's address for clients, host:port; absent when it is the same as in tag 5
 *     8    hello    the highest feature level that the sender supports, u16; absent for level 1
 *     9    hello    a nonce, if the sender has a cluster key (key-proof.ts)
 *     10   hello    the address that the sender dialled, host:port; only together with tag 9
 *     11   hello    a committed log index at which the sender was a member, varint
 *     12   both     "1": a client asks whether the cluster is a primary, and the server says that it is; from 0.13.0 on
 *     13   -        not to be reused: 0.15.0 sends padding in it
 *     14   -        not to be reused: 0.16.0 sends "1" in its replies to clients
 *     15   hello    "1": a large request of this member has stalled on an earlier connection
 *
 * A boot is one start of a server's process. Its id is random.
 *
 * An id of zeros means that there is no such cluster or node, or that it is not known. Fields with unknown tags are skipped,
 * so that later versions can add fields.
 *
 * Example: the hello of a client with version 1 that knows no cluster:
 *
 *     4B 56 52 46  01 01  02    03       00 00 00 00 00 00 00 00  00 00 00 00 00 00 00 00
 *     magic        1 - 1  role  purpose  cluster id               node id
 *
 * Example: two fields at the end of a reply, a boot id and the addresses of two members:
 *
 *     03   10     30 31 32 33 34 35 36 37 38 39 61 62 63 64 65 66    04   07     61 3A 31 20 62 3A 32
 *     tag  bytes  "0123456789abcdef"                                 tag  bytes  "a:1 b:2"
 *
 * Example: the field with tag 6 for the third start of a data directory, with term 5 and last log index 200: 06 0C 03
 * 0123456789ABCDEF 05 C8 01.
 */

import { type Bytes, fromUtf8, toUtf8 } from "../lib/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../lib/codec.ts";
import { startOfBytes } from "../lib/text.ts";
import { printable } from "./printable.ts";
import { helloServersBytesMax, helloTextBytesMax } from "./wire-limits.ts";

/** The versions of the protocol that this build supports. */
export const protocolVersionMin = 1;
export const protocolVersionMax = 1;

/** The id that stands for no cluster or no node. */
export const noId = "0000000000000000";

export type HelloRole = "peer" | "client";
/**
 * Each connection has one purpose. Only servers that authenticate their peers use `join` and `locate`.
 *
 * - `bulk`: large messages between peers.
 * - `control`: urgent messages between peers, which must not wait behind large ones.
 * - `form`: forms a cluster, or asks which node is at an address. The server accepts it with any cluster id.
 * - `join`: carries only the request to join a cluster.
 * - `locate`: asks a server, on any of its ports, at which address it accepts peers. The server always refuses the
 *   connection, and puts that address into the field `leader` of the refusal.
 */
export type HelloPurpose = "control" | "bulk" | "client" | "form" | "join" | "locate";

/** A boot: one start of a node's process. The node's data directory contains a list of all its boots. */
export interface Boot {
  /** Counts the starts with this data directory: 1 for the first start, 2 for the second, and so on. */
  readonly number: number;
  /** 16 random hexadecimal digits. The process generates a new id each time it starts. */
  readonly id: string;
}

/**
 * Identifies one start of a member's process, with the term and last log index that it found on disk. Other members use
 * it to detect a copied or rolled-back data directory.
 */
export interface ProcessStart {
  readonly boot: Boot;
  readonly term: number;
  readonly index: number;
}

export interface Hello {
  readonly versionMin: number;
  readonly versionMax: number;
  /** The id of the sender's cluster: 16 hexadecimal digits, or `noId` if the sender does not know it. */
  readonly clusterId: string;
  /** The node id of the sender; `noId` for clients. */
  readonly nodeId: string;
  readonly role: HelloRole;
  readonly purpose: HelloPurpose;
  /**
   * The `host:port` at which other members can reach the sender. Undefined when the hello does not contain it. The text is
   * not checked: parse it before use.
   */
  readonly address?: string;
  /**
   * The `host:port` at which clients can reach the sender. Absent when it is the same as `address`. The text is not checked:
   * parse it before use.
   */
  readonly clientAddress?: string;
  /**
   * The highest feature level that the sender supports. A server that joins or forms a cluster omits it, and so do the
   * oldest builds.
   */
  readonly level?: number;
  /**
   * Identifies this start of the sender's process, and gives the term and last log index that the process found on disk when
   * it started. The receiver uses them to detect that the sender runs on an outdated data directory. Undefined for clients,
   * and before the cluster is formed.
   */
  readonly start?: ProcessStart;
  /** A committed log index at which the sender was a member. Sent after a restart, from 0.11.0 on. */
  readonly memberAt?: number | undefined;
  /** Whether a large request has stalled on the sender's earlier connection, and no probe has passed since then. */
  readonly hasStalled?: boolean;
  /** Random bytes that start the cluster key authentication (key-proof.ts). Absent if the sender has no cluster key. */
  readonly nonce?: Bytes;
  /**
   * The `host:port` that the sender dialled. Present only together with `nonce`. The receiving server checks that this is
   * its own address. This prevents a relay attack: if the sender dials an attacker, the attacker cannot pass the handshake
   * on to a real server.
   */
  readonly to?: string;
  /** Whether a client wants `isPrimary` in the reply. */
  readonly asksRole?: boolean;
}

/**
 * Why a server refuses a handshake. "The sender" is the side that connected.
 * - `version`   the two sides support no common version
 * - `cluster`   the sender belongs to another cluster
 * - `node`      this node does not accept the sender's node id
 * - `role`      a client has connected to a port for servers, or a server to a port for clients
 * - `busy`      there are too many connections
 * - `state`     this node cannot serve the purpose of the connection now
 * - `removed`   the sender was removed from the cluster
 * - `boot`      the sender's data directory is a copy, or was rolled back: this node has seen the sender in a newer state
 *               than the directory holds
 * - `condemned` the same reason as `boot`, but from a leader that has committed an entry in its term. The sender then marks
 *               its data directory, so that no server ever starts on it again
 * - `level`     the sender does not support the level of the cluster, because its build is too old
 * - `credentials` the sender lacks the TLS, the certificate or the cluster key that this port demands
 * - `unknown`   a code from a newer version of kvraft
 */
export type RefusalCode =
  | "version"
  | "cluster"
  | "node"
  | "role"
  | "busy"
  | "state"
  | "removed"
  | "boot"
  | "condemned"
  | "level"
  | "credentials"
  | "unknown";
export type HelloCode = "accepted" | RefusalCode;

export interface HelloReply {
  readonly code: HelloCode;
  /** A human-readable reason why the connection was refused. Empty if it was accepted. */
  readonly text: string;
  /** The version of the protocol that both sides use from now on; 0 in a refusal. */
  readonly version: number;
  readonly clusterId: string;
  readonly nodeId: string;
  /** The current time on the cluster's lease clock, in ms, or 0 if the server does not know it. */
  readonly timeMs: number;
  readonly keyBytesMax: number;
  readonly valueBytesMax: number;
  /** `host:port` of the leader, for clients. Empty when the leader is not known. */
  readonly leader: string;
  /**
   * A random id of the server's process, new after each start: 16 hexadecimal digits. Empty when the server does not send
   * it.
   */
  readonly bootId: string;
  /**
   * The addresses of the members: `host:port`, separated by spaces. Empty when they are not known. When there are many,
   * only the first ones that fit into `helloServersBytesMax` are sent. The received text is ASCII and not checked: parse
   * each address.
   */
  readonly servers: string;
  /**
   * Identifies this start of the server's process. Also holds the term and the last log index that the process found on disk
   * when it started. Other members use this information to detect a copied or rolled-back data directory. Undefined before
   * the cluster is formed.
   */
  readonly start?: ProcessStart;
  /** Absent if the server's cluster is a standby or fenced, and unless the hello has `asksRole`. */
  readonly isPrimary?: boolean;
}

/** Makes a hello, the first message on a connection. It contains the protocol versions that this build supports. */
export function makeHello(hello: Omit<Hello, "versionMin" | "versionMax">): Hello {
  return { versionMin: protocolVersionMin, versionMax: protocolVersionMax, ...hello };
}

/** Returns the highest version that both sides support, or undefined. */
export function commonVersion(hello: Hello): number | undefined {
  const version = Math.min(hello.versionMax, protocolVersionMax);
  return version >= Math.max(hello.versionMin, protocolVersionMin) ? version : undefined;
}

export function encodeHello(output: ByteWriter, hello: Hello): void {
  output.u32(magic);
  output.u8(hello.versionMin);
  output.u8(hello.versionMax);
  output.u8(roles.indexOf(hello.role));
  output.u8(purposes.indexOf(hello.purpose));
  output.id(hello.clusterId);
  output.id(hello.nodeId);
  writeField(output, addressTag, hello.address ?? "");
  writeField(output, primaryTag, hello.asksRole ? "1" : "");
  writeField(output, clientAddressTag, hello.clientAddress ?? "");
  writeStart(output, hello.start);
  writeLevel(output, hello.level);
  writeMemberAt(output, hello.memberAt);
  writeField(output, stalledTag, hello.hasStalled ? "1" : "");
  if (hello.nonce === undefined) return;
  output.u8(nonceTag);
  output.bytes(hello.nonce);
  writeField(output, toTag, hello.to ?? "");
}

/** Decodes a hello, the first message on a connection. Throws DecodeError when it is not valid. */
export function decodeHello(input: ByteReader): Hello {
  readMagic(input);
  const versionMin = input.u8();
  const versionMax = input.u8();
  if (versionMin > versionMax)
    throw new DecodeError(
      `the handshake's protocol versions ${versionMin} to ${versionMax} are an empty range`,
    );
  const role = roles[input.u8()];
  const purpose = purposes[input.u8()];
  if (role === undefined || role === "") throw new DecodeError("the hello has an unknown role");
  if (purpose === undefined || purpose === "") throw new DecodeError("the hello has an unknown purpose");
  const hello = { versionMin, versionMax, role, purpose, clusterId: input.id(), nodeId: input.id() };
  const { address, clientAddress, start, level, memberAt, nonce, to, isPrimary, hasStalled } =
    readFields(input);
  return {
    ...hello,
    ...(address !== "" && { address }),
    ...(clientAddress !== "" && { clientAddress }),
    ...(start && { start }),
    ...(level !== undefined && { level }),
    ...(memberAt !== undefined && { memberAt }),
    ...(isPrimary && { asksRole: true }),
    ...(hasStalled && { hasStalled }),
    ...(nonce && { nonce, ...(to !== "" && { to }) }),
  };
}

export function encodeHelloReply(output: ByteWriter, reply: HelloReply): void {
  output.u32(magic);
  output.u8(helloCodes.indexOf(reply.code));
  output.u8(reply.version);
  output.id(reply.clusterId);
  output.id(reply.nodeId);
  output.u53(reply.timeMs);
  output.u32(reply.keyBytesMax);
  output.u32(reply.valueBytesMax);
  writeField(output, textTag, reply.text);
  writeField(output, leaderTag, reply.leader);
  writeField(output, bootIdTag, reply.bootId);
  writeField(output, serversTag, reply.servers);
  writeStart(output, reply.start);
  writeField(output, primaryTag, reply.isPrimary ? "1" : "");
}

/**
 * Decodes the answer to a hello, the first message on a connection. Throws DecodeError when the answer is not valid.
 */
export function decodeHelloReply(input: ByteReader): HelloReply {
  readMagic(input);
  const code = helloCodes[input.u8()] ?? "unknown";
  const reply = {
    code,
    version: input.u8(),
    clusterId: input.id(),
    nodeId: input.id(),
    timeMs: input.u53(),
    keyBytesMax: input.u32(),
    valueBytesMax: input.u32(),
  };
  if (reply.timeMs > timeMsMax) throw new DecodeError("the hello's answer has an invalid timestamp");
  const { text, leader, bootId, servers, start, isPrimary } = readFields(input);
  return {
    ...reply,
    text,
    leader,
    bootId,
    servers,
    ...(start && { start }),
    ...(isPrimary && { isPrimary }),
  };
}

/**
 * The largest timestamp accepted from a server, in ms: the maximum of a `Date`. It is far enough below 2^53 that a client
 * can add elapsed time without losing precision.
 */
export const timeMsMax = 8_640_000_000_000_000;

/** "KVRF" as a little-endian number. */
const magic = 0x4652_564b;
/** On the wire, the handshake's `role`, `purpose` and `code` are encoded as indexes into these lists. */
const roles = ["", "peer", "client"] as const;
const purposes = ["", "control", "bulk", "client", "form", "join", "locate"] as const;
const helloCodes = [
  "accepted",
  "version",
  "cluster",
  "node",
  "role",
  "busy",
  "state",
  "removed",
  "boot",
  "condemned",
  "level",
  "credentials",
] as readonly HelloCode[];
const textTag = 1;
const leaderTag = 2;
const bootIdTag = 3;
const serversTag = 4;
const addressTag = 5;
const startTag = 6;
const clientAddressTag = 7;
const levelTag = 8;
const nonceTag = 9;
const toTag = 10;
const memberAtTag = 11;
const primaryTag = 12;
const stalledTag = 15;

function readMagic(input: ByteReader): void {
  if (input.u32() !== magic) throw new DecodeError("the hello does not start with KVRF");
}

/** Truncates a space-separated list of addresses to `helloServersBytesMax` bytes, keeping only whole addresses. */
export function firstServers(servers: string): string {
  return fromUtf8(cut(serversTag, toUtf8(servers)));
}

/** Writes an optional text field of the handshake, truncated to its maximum length. Writes nothing if `text` is empty. */
function writeField(output: ByteWriter, tag: number, text: string): void {
  const bytes = cut(tag, Buffer.from(text, "utf8"));
  if (bytes.length === 0) return;
  output.u8(tag);
  output.bytes(bytes);
}

function writeStart(output: ByteWriter, start: ProcessStart | undefined): void {
  if (start === undefined) return;
  const field = new ByteWriter(32);
  field.varint(start.boot.number);
  field.id(start.boot.id);
  field.varint(start.term);
  field.varint(start.index);
  output.u8(startTag);
  output.bytes(field.view());
}

function writeMemberAt(output: ByteWriter, index: number | undefined): void {
  if (index === undefined) return;
  const field = new ByteWriter(8);
  field.varint(index);
  output.u8(memberAtTag);
  output.bytes(field.view());
}

function writeLevel(output: ByteWriter, level: number | undefined): void {
  if (level === undefined) return;
  output.u8(levelTag);
  output.bytes(Uint8Array.of(level & 0xff, level >>> 8));
}

/** Decodes the field `start` of a hello. Ignores trailing bytes, so that later versions can extend it. */
function readStart(bytes: Bytes): ProcessStart {
  const reader = new ByteReader(bytes);
  const boot = { number: reader.varint(), id: reader.id() };
  return { boot, term: reader.varint(), index: reader.varint() };
}

/** The optional fields of a hello (the first message on a connection) or of its answer. */
interface Fields extends Pick<HelloReply, "text" | "leader" | "bootId" | "servers" | "isPrimary"> {
  readonly address: string;
  readonly clientAddress: string;
  readonly start: ProcessStart | undefined;
  readonly level: number | undefined;
  readonly memberAt: number | undefined;
  readonly nonce: Bytes | undefined;
  readonly to: string;
  readonly hasStalled: boolean;
}

function readFields(input: ByteReader): Fields {
  const fields = {
    text: "",
    leader: "",
    bootId: "",
    servers: "",
    address: "",
    clientAddress: "",
    to: "",
    isPrimary: false,
    hasStalled: false,
  };
  let nonce: Bytes | undefined;
  let start: ProcessStart | undefined;
  let level: number | undefined;
  let memberAt: number | undefined;
  while (input.remaining > 0) {
    const tag = input.u8();
    const bytes = input.bytes(); // The size of the frame limits a field with an unknown tag.
    if (tag === nonceTag) nonce = Uint8Array.from(bytes);
    if (tag === startTag) start = readStart(bytes);
    if (tag === levelTag) level = new ByteReader(bytes).u16();
    if (tag === memberAtTag) memberAt = new ByteReader(bytes).varint();
    const text = printable(fromUtf8(cut(tag, bytes)));
    if (tag === textTag) fields.text = text;
    else if (tag === primaryTag) fields.isPrimary = text === "1";
    else if (tag === stalledTag) fields.hasStalled = text === "1";
    else if (tag === toTag) fields.to = text;
    else if (tag === leaderTag) fields.leader = text;
    else if (tag === addressTag) fields.address = text;
    else if (tag === clientAddressTag) fields.clientAddress = text;
    else if (tag === bootIdTag) fields.bootId = /^[0-9a-f]{16}$/.test(text) ? text : "";
    else if (tag === serversTag) fields.servers = /^[\x20-\x7e]*$/.test(text) ? text : "";
  }
  return { ...fields, start, level, memberAt, nonce };
}

/**
 * Shortens a handshake field that is too long. A list of servers is cut at a space, so that it never ends with half an
 * address.
 */
function cut(tag: number, bytes: Bytes): Bytes {
  if (tag !== serversTag) return startOfBytes(bytes, helloTextBytesMax);
  if (bytes.length <= helloServersBytesMax) return bytes;
  return bytes.subarray(0, Math.max(0, bytes.lastIndexOf(0x20, helloServersBytesMax)));
}
