/**
 * A command: the content of a log entry, which every replica applies in log order.
 *
 *     command := head, session (command-head.ts), body
 *     body    := depends on the command's type: see the directory `commands`
 *
 * The first example puts "a" = "bc" at time 0, without a session. The second sets the wall clock to 300 at time 1:
 *
 *     03 01 00000000 00000000 00000000 00000000 00000000 00000000 00 01 61 02 62 63
 *     03 03 01000000 00000000 00000000 00000000 00000000 00000000 00 AC 02
 */

import { assert, unreachable } from "../lib/assert.ts";
import type { Bytes } from "../lib/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../lib/codec.ts";
import { commandFacts } from "./command-facts.ts";
import {
  checkHead,
  commandVersion,
  decodeTypeNumber,
  encodeHead,
  idempotencyFlag,
  nobody,
  typeOffset,
} from "./command-head.ts";
import { isTagged } from "./command-tag.ts";
import { BackupsCommand, checkBackupsCommand, encodeBackups } from "./commands/backups.ts";
import { BootsCommand, checkBoots, encodeBootsCommand } from "./commands/boots.ts";
import { ClockCommand, checkClock, encodeClock } from "./commands/clock.ts";
import { CompactCommand, checkCompact, encodeCompact } from "./commands/compact.ts";
import { checkDelete, DeleteCommand, encodeDelete } from "./commands/delete.ts";
import { checkExpire, ExpireCommand, encodeExpire } from "./commands/expire.ts";
import {
  checkFeatureLevelCommand,
  encodeFeatureLevelCommand,
  FeatureLevelCommand,
} from "./commands/feature-level.ts";
import { decodeFollowFields, encodeFollow, FollowCommand, type FollowFields } from "./commands/follow.ts";
import { PurgeCommand } from "./commands/purge.ts";
import { checkPut, encodePut, PutCommand } from "./commands/put.ts";
import {
  acceptsUndecided,
  decodeRenewals,
  encodeRenew,
  type Renewal,
  RenewCommand,
} from "./commands/renew.ts";
import { encodeRole, RoleCommand } from "./commands/role.ts";
import { decodeSweptRows, encodeSweep, SweepCommand } from "./commands/sweep.ts";
import { TestCommand } from "./commands/test.ts";
import { encodeTransactionCommand, TransactionCommand } from "./commands/transaction.ts";
import { UsersCommand } from "./commands/users.ts";
import { type FeatureLevel, idempotencyLevel, tagLevel } from "./feature-level.ts";
import type { LogCommand } from "./log-command.ts";
import { decodeRoleRecord, type RoleRecord } from "./standby/role-record.ts";
import { checkTransaction, levelOfTransaction, type Transaction } from "./transaction/transaction.ts";
import { clusterLogin } from "./users/login.ts";
import {
  decodeUserChange,
  encodeUserChange,
  levelOfUserChange,
  type UserChange,
} from "./users/user-change.ts";

/** What a type byte stands for. */
interface EncodedType {
  readonly number: number;
  readonly type: LogCommand["type"];
  /** The feature level that a cluster must have reached before its log may contain such a command. */
  readonly level: FeatureLevel;
}

const typesByNumber: readonly (EncodedType | undefined)[] = typesInOrder();

/** Maps a command's type byte to the feature level that the command needs. An unknown type maps to Infinity. */
const levelsByNumber = levelsInOrder();

/** Returns the feature level that a cluster must have reached before its log may contain this command. */
export function levelOf(command: LogCommand): FeatureLevel {
  return Math.max(
    commandFacts[command.type].level(command),
    command.idempotency === undefined ? 1 : idempotencyLevel,
  );
}

/**
 * Returns the feature level that a cluster needs before its log may contain this encoded command. Returns Infinity for a
 * type of command that this build does not know.
 */
export function levelOfType(bytes: Bytes): FeatureLevel {
  // If the command is too short or has an unknown version, its type cannot be read. Return 1, which every cluster allows.
  // `decodeCommand` rejects the command later, with a better error message.
  if (bytes.length <= typeOffset || (bytes[0] !== commandVersion && !isTagged(bytes))) return 1;
  return Math.max(levelsByNumber[bytes[typeOffset]!]!, isTagged(bytes) ? tagLevel : 1);
}

/** Whether an encoded command is one with which clients change keys. */
export function changesKeys(bytes: Bytes): boolean {
  const encoded = typesByNumber[(bytes[typeOffset] ?? 0) & ~idempotencyFlag];
  return encoded !== undefined && commandFacts[encoded.type].changesKeys;
}

export function encodeCommand(writer: ByteWriter, command: LogCommand): void {
  const facts = commandFacts[command.type];
  encodeHead(writer, facts.numbers[facts.level(command)]!, command);
  switch (command.type) {
    case "put":
      return encodePut(writer, command);
    case "delete":
      return encodeDelete(writer, command);
    case "clock":
      return encodeClock(writer, command);
    case "boots":
      return encodeBootsCommand(writer, command);
    case "transaction":
      return encodeTransactionCommand(writer, command);
    case "level":
      return encodeFeatureLevelCommand(writer, command);
    case "compact":
    case "purge":
      return encodeCompact(writer, command);
    case "renew":
      return encodeRenew(writer, command);
    case "expire":
      return encodeExpire(writer, command);
    case "users":
      return encodeUserChange(writer, command.change);
    case "sweep":
      return encodeSweep(writer, command);
    case "backups":
      return encodeBackups(writer, command);
    case "role":
      return encodeRole(writer, command);
    case "follow":
      return encodeFollow(writer, command.follow);
    case "test":
      return;
    default:
      return unreachable(command);
  }
}

/** Returns an encoded command that raises the cluster's feature level to `level`. */
export function featureLevelCommand(level: FeatureLevel): Bytes {
  // Pass `timeMs: 0`, so that this command leaves the cluster's lease clock unchanged. A command's `timeMs` normally
  // advances that clock.
  return bytesOfCommand({ type: "level", timeMs: 0, session: undefined, ...nobody, level });
}

/**
 * Returns an encoded command that discards the history before `revision`. `timeMs` is the current time on the lease clock
 * (the clock that the cluster uses to expire leases).
 */
export function compactCommand(revision: number, timeMs: number): Bytes {
  return bytesOfCommand({
    type: "compact",
    timeMs,
    session: undefined,
    ...nobody,
    ...clusterLogin,
    revision,
  });
}

/** Returns an encoded command that changes users or roles. The command belongs to no session. */
export function usersCommand(change: UserChange): Bytes {
  return bytesOfCommand({ type: "users", timeMs: 0, session: undefined, ...nobody, change });
}

/** Encodes a client's command to renew leases. `leases` must contain between 1 and `renewalsMax` ids. */
export function renewCommand(leases: readonly string[], mayBeUndecided = false): Bytes {
  const ids = new ByteWriter();
  for (const id of leases) ids.id(id);
  return joinedRenewCommand([{ principal: mayBeUndecided ? acceptsUndecided : 0, ids: ids.view() }]);
}

/** Encodes the lease renewals of several client requests as a single `renew` command. */
export function joinedRenewCommand(renewals: readonly Renewal[]): Bytes {
  return bytesOfCommand({ type: "renew", timeMs: 0, session: undefined, ...nobody, renewals });
}

/**
 * Encodes a command that deletes expired leases and keys. The command examines at most `count` of them.
 * Leases expire by the cluster's lease clock: pass its current time as `timeMs`.
 * Keys expire by the cluster's wall clock: pass its current time as `upToMs`.
 */
export function expireCommand(timeMs: number, upToMs: number, count: number): Bytes {
  return bytesOfCommand({ type: "expire", timeMs, session: undefined, ...nobody, upToMs, count });
}

export function sweepCommand(timeMs: number, rows: readonly Bytes[]): Bytes {
  return bytesOfCommand({ type: "sweep", timeMs, session: undefined, ...nobody, rows });
}

export function backupsCommand(version: number, record: Bytes, incarnation: string | undefined): Bytes {
  return bytesOfCommand({
    type: "backups",
    timeMs: 0,
    session: undefined,
    ...nobody,
    version,
    record,
    incarnation,
  });
}

export function roleCommand(record: RoleRecord, isForced = false): Bytes {
  return bytesOfCommand({ type: "role", timeMs: 0, session: undefined, ...nobody, record, isForced });
}

export function followCommand(follow: FollowFields): Bytes {
  return bytesOfCommand({ type: "follow", timeMs: 0, session: undefined, ...nobody, follow });
}

/** Returns a put that belongs to no session. */
export function sessionlessPut(key: Bytes, value: Bytes): PutCommand {
  const { principal, userGeneration, permissionRevision } = nobody;
  return {
    type: "put",
    timeMs: 0,
    session: undefined,
    principal,
    userGeneration,
    permissionRevision,
    key,
    value,
  };
}

/** Returns an encoded transaction that belongs to no session. */
export function transactionCommand(transaction: Transaction): Bytes {
  return bytesOfCommand(sessionlessTransaction(transaction));
}

export function sessionlessTransaction(transaction: Transaction): TransactionCommand {
  return { type: "transaction", timeMs: 0, session: undefined, ...nobody, transaction };
}

const scratch = new ByteWriter();
const scratchBytesMax = 64 * 1024;

/** One copy from a reused buffer costs less than a buffer that grows, and the log keeps no spare room. */
export function bytesOfCommand(command: LogCommand): Bytes {
  scratch.clear();
  encodeCommand(scratch, command);
  return scratch.capacity > scratchBytesMax ? scratch.take() : scratch.copy();
}

/**
 * Decodes a command. Keys and values may be views of `bytes`. Throws DecodeError when the bytes are not exactly one command.
 */
export function decodeCommand(bytes: Bytes): LogCommand {
  const reader = new ByteReader(bytes);
  const command = decodeBody(decodeType(reader), reader);
  reader.end();
  return command;
}

/**
 * Checks an encoded command. Throws the same errors as `decodeCommand`, but creates no objects for the frequent commands.
 * A follower calls this before it stores a command, and decodes the command only when it is committed.
 */
export function checkCommand(bytes: Bytes): void {
  const reader = new ByteReader(bytes);
  const type = decodeType(reader);
  checkHead(reader);
  checkBody(type, reader);
  reader.end();
}

function decodeBody(encoded: EncodedType, reader: ByteReader): LogCommand {
  const { type } = encoded;
  switch (type) {
    case "put":
      return new PutCommand(reader);
    case "delete":
      return new DeleteCommand(reader);
    case "clock":
      return new ClockCommand(reader);
    case "boots":
      return new BootsCommand(reader);
    case "transaction": {
      const command = new TransactionCommand(reader);
      checkType(encoded, levelOfTransaction(command.transaction));
      return command;
    }
    case "level":
      return new FeatureLevelCommand(reader);
    case "compact":
      return new CompactCommand(reader);
    case "purge":
      return new PurgeCommand(reader);
    case "renew":
      return new RenewCommand(reader);
    case "expire":
      return new ExpireCommand(reader);
    case "users": {
      const command = new UsersCommand(reader);
      checkType(encoded, levelOfUserChange(command.change));
      return command;
    }
    case "sweep":
      return new SweepCommand(reader);
    case "backups":
      return new BackupsCommand(reader);
    case "role":
      return new RoleCommand(reader);
    case "follow":
      return new FollowCommand(reader);
    case "test":
      return new TestCommand(reader);
    default:
      return unreachable(type);
  }
}

function checkBody(encoded: EncodedType, reader: ByteReader): void {
  const { type } = encoded;
  switch (type) {
    case "put":
      return checkPut(reader);
    case "delete":
      return checkDelete(reader);
    case "clock":
      return checkClock(reader);
    case "boots":
      return checkBoots(reader);
    case "transaction":
      return checkType(encoded, checkTransaction(reader));
    case "level":
      return checkFeatureLevelCommand(reader);
    case "compact":
    case "purge":
      return checkCompact(reader);
    case "renew":
      decodeRenewals(reader);
      return;
    case "expire":
      return checkExpire(reader);
    case "users":
      return checkType(encoded, levelOfUserChange(decodeUserChange(reader)));
    case "sweep":
      decodeSweptRows(reader);
      return;
    case "backups":
      return checkBackupsCommand(reader);
    case "role":
      return void [decodeRoleRecord(reader), reader.u8()];
    case "follow":
      return void decodeFollowFields(reader);
    case "test":
      return;
    default:
      return unreachable(type);
  }
}

function checkType(encoded: EncodedType, level: FeatureLevel): void {
  if (encoded.level !== level)
    throw new DecodeError(
      `a command's type number ${encoded.number} does not match the feature level ${level} of its operations`,
    );
}

function decodeType(reader: ByteReader): EncodedType {
  const number = decodeTypeNumber(reader);
  const type = typesByNumber[number];
  if (type === undefined) throw new DecodeError(`a command has the unknown type ${number}`);
  return type;
}

function typesInOrder(): (EncodedType | undefined)[] {
  const types: (EncodedType | undefined)[] = [];
  for (const type of Object.keys(commandFacts) as LogCommand["type"][])
    for (const [level, number] of Object.entries(commandFacts[type].numbers)) {
      assert(types[number] === undefined, "no two commands have the same number");
      types[number] = { number, type, level: Number(level) };
    }
  return types;
}

function levelsInOrder(): Float64Array {
  const levels = new Float64Array(256).fill(Number.POSITIVE_INFINITY);
  for (const { number, level } of typesByNumber.filter((type) => type !== undefined)) {
    levels[number] = level;
    levels[number | idempotencyFlag] = Math.max(level, idempotencyLevel);
  }
  return levels;
}
