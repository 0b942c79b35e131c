/**
 * The first two parts of every command: the head, and then the session. The body of the command follows them (command.ts).
 *
 *     head    := version u8 (3), type u8, timeMs u53, principal u32, userGeneration u32, permissionRevision u53
 *              | the same with version 4, and then a tag                 from level 9 on: see command-tag.ts
 *     session := name bytes                                          empty: the command belongs to no session
 *              | name bytes, sequence varint, acknowledged varint, bornMs varint, [idempotency]
 *     idempotency := key 16 bytes, fingerprint 8 bytes               from level 9 on, if the type has 128 added
 *
 * `CommandHead`, `Author` and `SessionStamp` below explain the fields.
 *
 * Without a tag, the head has 26 bytes. The session has no fixed length. The client sends zeros for the four fields from
 * `timeMs` to `permissionRevision`. The leader fills them in before it proposes the command.
 */
import type { Bytes } from "../lib/bytes.ts";
import { ByteReader, type ByteWriter, DecodeError, readU32, readU53 } from "../lib/codec.ts";
import { readSessionName } from "./session-name.ts";
import { commandTimeMsMax, sessionNameBytesMax } from "./state-limits.ts";

/**
 * The user who sent a command. The leader checks this user's permissions before it proposes the command. If the permissions
 * change before the command is applied, the state machine uses these fields to check again.
 */
export interface Author {
  /** The user's numeric id. 0 for an anonymous client. */
  readonly principal: number;
  /** The version of the user's password at the time of the login. A later password change makes the login invalid. */
  readonly userGeneration: number;
  /**
   * The revision that the users and roles had when the leader checked the command's permissions. If users or roles have
   * changed by the time the command is applied, the permissions are checked again.
   */
  readonly permissionRevision: number;
}

/** The anonymous author, for commands that belong to no user account, such as the leader's own. */
export const nobody: Author = { principal: 0, userGeneration: 0, permissionRevision: 0 };

/**
 * Identifies a command by its client's session and its sequence number, so that servers can recognize a retry (section 6.3
 * of the Raft thesis).
 */
export interface SessionStamp {
  /** The session's random id. The client chooses it, so even the first command has an id and can be retried safely. */
  readonly name: string;
  /** The command's serial number within its session. The first command has the number 1, and opens the session. */
  readonly sequence: number;
  /** The client has received the results up to this sequence number, so the servers may discard those results. */
  readonly acknowledged: number;
  /**
   * When the client created the session, in ms on the cluster's lease clock (the clock by which leases expire). The client
   * gets this time from a server. The servers refuse to open a session whose `bornMs` is too old. This keeps a late retry
   * from reopening a session that has already ended.
   */
  readonly bornMs: number;
}

/** Identifies a request whose repeats may come in other sessions. See kv/idempotency-table.ts. */
export interface IdempotencyStamp {
  /** A hash of the key that the client has chosen. */
  readonly key: Bytes;
  /** A hash of the request, which tells a repeat from another request with the same key. */
  readonly fingerprint: Bytes;
}

export const idempotencyKeyBytes = 16;
export const fingerprintBytes = 8;
/** This is a part of the type, so that a member of level 8 answers ErrLevel, as it does for each type that it lacks. */
export const idempotencyFlag = 0x80;

/** The fields that all commands share. Each type of command is a subclass, which decodes the rest of the command. */
export class CommandHead implements Author {
  /** When the leader proposed the command, in ms on the cluster's lease clock. */
  readonly timeMs: number;
  readonly principal: number;
  readonly userGeneration: number;
  readonly permissionRevision: number;
  readonly session: SessionStamp | undefined;
  readonly idempotency?: IdempotencyStamp | undefined;

  /** Decodes the time, author and session of a command. `reader` must be just past the type byte. Throws DecodeError. */
  constructor(reader: ByteReader) {
    const { source } = reader;
    const at = reader.pass(24);
    this.timeMs = checkTime(readU53(source, at));
    this.principal = readU32(source, at + 8);
    this.userGeneration = readU32(source, at + 12);
    this.permissionRevision = readU53(source, at + 16);
    if (source[at - timeOffset] === taggedVersion) checkTag(reader);
    this.session = decodeSession(reader);
    if (source[at - timeOffset + typeOffset]! >= idempotencyFlag)
      this.idempotency = decodeIdempotency(reader, this.session !== undefined);
  }
}

export const commandVersion = 3;
export const taggedVersion = 4;
export const headBytes = 26;
export const tagBytes = 24;
/** The byte offsets of the head's fields in an encoded command. */
export const typeOffset = 1;
const timeOffset = 2;
const principalOffset = 10;
const userGenerationOffset = 14;
const permissionRevisionOffset = 18;

/**
 * Writes `timeMs` and the requesting user (`author`) into an encoded command. The leader calls this before it proposes the
 * command.
 */
export function writeHead(command: Bytes, timeMs: number, author: Author): void {
  writeNumber(command, timeOffset, 8, timeMs);
  writeNumber(command, principalOffset, 4, author.principal);
  writeNumber(command, userGenerationOffset, 4, author.userGeneration);
  writeNumber(command, permissionRevisionOffset, 8, author.permissionRevision);
}

export function encodeHead(writer: ByteWriter, type: number, head: CommandHead): void {
  writer.u8(commandVersion);
  const { session, idempotency } = head;
  writer.u8(idempotency === undefined ? type : type | idempotencyFlag);
  writer.u53(head.timeMs);
  writer.u32(head.principal);
  writer.u32(head.userGeneration);
  writer.u53(head.permissionRevision);
  writer.text(session?.name ?? "");
  if (session === undefined) return;
  writer.varint(session.sequence);
  writer.varint(session.acknowledged);
  writer.varint(session.bornMs);
  if (idempotency === undefined) return;
  writer.raw(idempotency.key);
  writer.raw(idempotency.fingerprint);
}

/** Reads a command's version byte and type byte, and returns the type. Throws DecodeError for an unknown version. */
export function decodeTypeNumber(reader: ByteReader): number {
  const found = reader.u8();
  if (found !== commandVersion && found !== taggedVersion)
    throw new DecodeError(
      `a command has version ${found}, but this kvraft reads ${commandVersion} and ${taggedVersion}`,
    );
  return reader.u8() & ~idempotencyFlag;
}

/** Requires a valid command. */
export function decodeSessionOf(command: Bytes): SessionStamp | undefined {
  return new CommandHead(new ByteReader(command, timeOffset)).session;
}

function decodeIdempotency(reader: ByteReader, hasSession: boolean): IdempotencyStamp {
  if (!hasSession) throw new DecodeError("a command has an idempotency key, but no session");
  return { key: reader.raw(idempotencyKeyBytes), fingerprint: reader.raw(fingerprintBytes) };
}

function decodeSession(reader: ByteReader): SessionStamp | undefined {
  const name = readSessionName(reader);
  if (name === "") return undefined;
  const stamp = {
    name,
    sequence: reader.varint(),
    acknowledged: reader.varint(),
    bornMs: reader.varint(),
  };
  checkStamp(stamp.sequence, stamp.acknowledged);
  return stamp;
}

/**
 * Checks the time, author and session of an encoded command, and moves `reader` past them. Creates no objects. Throws
 * DecodeError in the same cases as the constructor of `CommandHead`.
 */
export function checkHead(reader: ByteReader): void {
  const version = reader.source[reader.offset - timeOffset];
  const type = reader.source[reader.offset - timeOffset + typeOffset]!;
  checkTime(reader.u53());
  reader.u32();
  reader.u32();
  reader.u53();
  if (version === taggedVersion) checkTag(reader);
  const hasSession = reader.skip(sessionNameBytesMax) > 0;
  if (hasSession) {
    checkStamp(reader.varint(), reader.varint());
    reader.varint();
  }
  if (type >= idempotencyFlag) decodeIdempotency(reader, hasSession);
}

function checkTag(reader: ByteReader): void {
  reader.pass(8);
  reader.u53();
  reader.u53();
}

export function checkTime(timeMs: number): number {
  if (timeMs <= commandTimeMsMax) return timeMs;
  throw new DecodeError(`a command has the invalid timestamp ${timeMs}`);
}

function checkStamp(sequence: number, acknowledged: number): void {
  if (sequence === 0) throw new DecodeError("a session's first command has sequence number 1, found 0");
  if (acknowledged >= sequence)
    throw new DecodeError("a session acknowledges a result before its command was sent");
}

export function writeNumber(target: Bytes, offset: number, bytes: number, value: number): void {
  const high = Math.floor(value / 0x1_0000_0000);
  for (let at = 0; at < bytes; at++) target[offset + at] = (at < 4 ? value : high) >>> (8 * (at & 3));
}
