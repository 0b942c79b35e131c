// biome-ignore-all format: a row stays on few lines, so that this reads as a table.
import { type FeatureLevel, testLevel } from "./feature-level.ts";
import type { LogCommand } from "./log-command.ts";
import { haltOf, type RoleRecord } from "./standby/role-record.ts";
import { levelOfTransaction } from "./transaction/transaction.ts";
import { clusterLogin } from "./users/login.ts";
import type { Rank } from "./users/rank.ts";
import { levelOfUserChange } from "./users/user-change.ts";
import { type Work, workOfTransaction } from "./work.ts";

/** What each layer must know of a command, apart from its bytes and its effect. */
interface CommandFacts<Command> {
  /**
   * The type byte for each feature level that has added to the command, so that this byte alone shows which level a server
   * needs. Logs contain these numbers: a number never changes, and is never used for another command.
   */
  readonly numbers: Readonly<Record<FeatureLevel, number>>;
  /** The feature level that this body needs. It is a key of `numbers`. */
  level(command: Command): FeatureLevel;
  /** The rank that the sender needs. "content" means that `isPermitted` has a rule for the command's content. */
  readonly rank: Rank | "content";
  /** Whether a leader accepts it as a request, from a client or from a member. Otherwise only the leader proposes it. */
  readonly isRequest: boolean;
  /**
   * Whether a member tags it if it has no session, to repeat it safely after an election (command-tag.ts). A renewal may be
   * applied twice, and a server checks the state before it repeats a command of its own.
   */
  readonly isTagged: boolean;
  /** Whether clients change keys with it. */
  readonly changesKeys: boolean;
  /** Whether applying checks the sender's permissions again. This decides replicated results, so it must not change. */
  readonly isRechecked: boolean;
  /** Which part of the disk space it needs. `wallMs` is the cluster's time. */
  work(command: Command, wallMs: number): Work;
  /** Whether a cluster with this role applies it only if it is a primary. `principal` is the sender's. */
  needsPrimary(command: Command, principal: number | undefined, role: RoleRecord): boolean;
}

const is = <const Value>(value: Value) => (): Value => value;

/** A standby applies such a command only if its own servers send it: to compact, for signing keys and for `auth reset`. */
const isOfClient = (_: unknown, principal: number | undefined): boolean => principal !== clusterLogin.principal;

const facts = {
  put: { numbers: { 1: 1 }, level: is(1), rank: "content", isRequest: true, isTagged: true, changesKeys: true,
    isRechecked: true, work: is("data"), needsPrimary: is(true) },
  delete: { numbers: { 1: 2 }, level: is(1), rank: "content", isRequest: true, isTagged: true, changesKeys: true,
    isRechecked: true, work: is("deletion"), needsPrimary: is(true) },
  transaction: { numbers: { 2: 5, 3: 8, 5: 12, 9: 21 }, level: ({ transaction }) => levelOfTransaction(transaction),
    rank: "content", isRequest: true, isTagged: true, changesKeys: true, isRechecked: true,
    work: ({ transaction }, wallMs) => workOfTransaction(transaction, wallMs), needsPrimary: is(true) },
  renew: { numbers: { 3: 9 }, level: is(3), rank: "user", isRequest: true, isTagged: false, changesKeys: false,
    isRechecked: true, work: is("upkeep"), needsPrimary: is(true) },
  compact: { numbers: { 2: 7 }, level: is(2), rank: "admin", isRequest: true, isTagged: true, changesKeys: false,
    isRechecked: true, work: is("upkeep"), needsPrimary: isOfClient },
  purge: { numbers: { 9: 20 }, level: is(9), rank: "admin", isRequest: true, isTagged: false, changesKeys: false,
    isRechecked: true, work: is("upkeep"),
    // A standby purges its own files. A cluster that gets no deletions would keep the value, and lose only its history.
    needsPrimary: (_, __, role) => role.role !== "following" || haltOf(role) !== undefined },
  users: { numbers: { 4: 11, 5: 14, 6: 15, 9: 19, 10: 22 }, level: ({ change }) => levelOfUserChange(change),
    rank: "content", isRequest: true, isTagged: true, changesKeys: false, isRechecked: true, work: is("upkeep"),
    needsPrimary: ({ change }, principal) => isOfClient(change, principal) || change.type === "change-own-password" },
  backups: { numbers: { 8: 16 }, level: is(8), rank: "server", isRequest: true, isTagged: false, changesKeys: false,
    isRechecked: false, work: is("upkeep"), needsPrimary: is(false) },
  role: { numbers: { 8: 17 }, level: is(8), rank: "server", isRequest: true, isTagged: false, changesKeys: false,
    isRechecked: true, work: is("upkeep"), needsPrimary: is(false) },
  follow: { numbers: { 8: 18 }, level: is(8), rank: "server", isRequest: true, isTagged: false, changesKeys: true,
    isRechecked: true, work: is("upkeep"), needsPrimary: is(false) },
  clock: { numbers: { 1: 3 }, level: is(1), rank: "server", isRequest: false, isTagged: false, changesKeys: false,
    isRechecked: false, work: is("upkeep"), needsPrimary: is(false) },
  boots: { numbers: { 1: 4 }, level: is(1), rank: "server", isRequest: false, isTagged: false, changesKeys: false,
    isRechecked: false, work: is("upkeep"), needsPrimary: is(false) },
  level: { numbers: { 1: 6 }, level: is(1), rank: "server", isRequest: false, isTagged: false, changesKeys: false,
    isRechecked: false, work: is("upkeep"), needsPrimary: is(false) },
  expire: { numbers: { 3: 10 }, level: is(3), rank: "server", isRequest: false, isTagged: false, changesKeys: false,
    isRechecked: false, work: is("upkeep"), needsPrimary: is(true) },
  sweep: { numbers: { 5: 13 }, level: is(5), rank: "server", isRequest: false, isTagged: false, changesKeys: false,
    isRechecked: false, work: is("upkeep"), needsPrimary: is(false) },
  test: { numbers: { [testLevel]: 0 }, level: is(testLevel), rank: "admin", isRequest: true, isTagged: false,
    changesKeys: false, isRechecked: true, work: is("upkeep"), needsPrimary: is(true) },
} as const satisfies { readonly [Command in LogCommand as Command["type"]]: CommandFacts<Command> };

/** One row for each command. Give a row's functions only commands of its own type. */
export const commandFacts: Readonly<Record<LogCommand["type"], CommandFacts<LogCommand>>> = facts;

/** The types of the commands whose row has these facts. */
export type CommandTypeWith<Wanted> = {
  [Type in LogCommand["type"]]: (typeof facts)[Type] extends Wanted ? Type : never;
}[LogCommand["type"]];

/** The commands that come as requests. */
export type KeyCommand = Extract<LogCommand, { readonly type: CommandTypeWith<{ isRequest: true }> }>;

export function isRequest(command: LogCommand): command is KeyCommand {
  return commandFacts[command.type].isRequest;
}

/** Returns which part of the disk space a command needs. `wallMs` is the cluster's time. */
export function workOf(command: LogCommand, wallMs = 0): Work {
  return commandFacts[command.type].work(command, wallMs);
}

/** Whether a cluster with this role applies the command only if it is a primary. `principal` is the sender's. */
export function needsPrimary(command: LogCommand, principal: number | undefined, role: RoleRecord): boolean {
  return commandFacts[command.type].needsPrimary(command, principal, role);
}
