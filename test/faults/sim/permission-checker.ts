import type { Result } from "../../../src/kv/result.ts";
import { assert } from "../../../src/lib/assert.ts";
import { type Bytes, fromUtf8 } from "../../../src/lib/bytes.ts";
import type { KeyRange } from "../../../src/wire/key-range.ts";
import type { LogCommand } from "../../../src/wire/log-command.ts";
import type { Transaction, TxnOperation } from "../../../src/wire/transaction/transaction.ts";
import type { UserChange } from "../../../src/wire/users/user-change.ts";
import { quickHash } from "../../support/simulated/quick-passwords.ts";

/** All keys of guests begin with this. They sort after all other keys, so a range without an end has only them. */
export const guestPrefix = "zone/";
export const guestKeys = ["a/1", "a/2", "b/1", "b/2", "c/1"].map((key) => guestPrefix + key);

export interface Identity {
  readonly user: string;
  readonly password: string;
}

export type PermissionCounts = PermissionChecker["counts"];

/** One right on one key, such as "read zone/a/1". The model knows no ranges, so it shares no logic with the servers. */
type Right = `${"read" | "write"} ${string}`;

interface Rules {
  isEnabled: boolean;
  /** The revision of the keys when these rules came into force. */
  revision: number;
  readonly users: Map<string, { hash: string; readonly roles: Set<string> }>;
  /** For each role, the rights of each of its grants. */
  readonly roles: Map<string, Map<string, Right[]>>;
}

/**
 * Follows the log with a model of users and roles. A write of a guest must be permitted at its place in the log. A read
 * must be permitted at some moment of the call. An event must be permitted at some moment after it has happened. A change
 * counts from its first application, which is before its acknowledgement.
 */
export class PermissionChecker {
  readonly counts = {
    userChanges: 0,
    guestWrites: 0,
    guestReads: 0,
    guestEvents: 0,
    forbiddenCalls: 0,
    forbiddenAtApply: 0,
    revokedWatches: 0,
    endedLogins: 0,
  };
  /** The guest of each session. The checker does not trust the user that a leader has written into a command. */
  readonly sessions = new Map<string, Identity>();
  readonly #versions: Rules[] = [{ isEnabled: false, revision: 0, users: new Map(), roles: new Map() }];

  /** The number of the present rules. */
  get version(): number {
    return this.#versions.length - 1;
  }

  get isAuthEnabled(): boolean {
    return this.#versions.at(-1)!.isEnabled;
  }

  /** Call this once for each command that has a result. */
  applied(index: number, command: LogCommand, { status, revision }: Result): void {
    const guest = this.sessions.get(command.session?.name ?? "");
    if (guest !== undefined && status === "ErrPermissionLost") this.counts.forbiddenAtApply++;
    else if (guest !== undefined) {
      this.#check(guest, needsOfCommand(command), this.version, `entry ${index} is applied`);
      this.counts.guestWrites++;
    }
    if (command.type !== "users" || status !== "OK") return;
    const rules = { ...structuredClone(this.#versions.at(-1)!), revision };
    change(rules, command.change);
    this.#versions.push(rules);
    this.counts.userChanges++;
  }

  /** A read that began under the rules `since` has succeeded. */
  wasRead(guest: Identity, keys: Bytes | KeyRange, since: number): void {
    this.#check(guest, rightsOn("read", keys), since, "a read is answered");
    this.counts.guestReads++;
  }

  /** A watch that began under the rules `since` has delivered an event. */
  wasWatched(guest: Identity, key: Bytes, revision: number, since: number): void {
    const atEvent = this.#versions.findLastIndex((rules) => rules.revision < revision);
    // A node that lags may not know that users are on. It has only events that everybody was allowed to see.
    if (this.#versions.slice(atEvent).some(({ isEnabled }) => !isEnabled)) return;
    this.#check(guest, rightsOn("read", key), Math.max(since, atEvent), `a watch shows revision ${revision}`);
    this.counts.guestEvents++;
  }

  #check(guest: Identity, needs: readonly Right[], since: number, what: string): void {
    const lacks = this.#versions.slice(since).map((rules) => lackOf(rules, guest, needs));
    assert(lacks.includes(undefined), `${what} only with permission: ${guest.user} lacks ${lacks.at(-1)}`);
  }
}

function lackOf(rules: Rules, { user, password }: Identity, needs: readonly Right[]): string | undefined {
  if (!rules.isEnabled) return undefined;
  const found = rules.users.get(user);
  if (found === undefined || found.hash !== quickHash(password)) return "a valid login";
  const rights = [...found.roles].flatMap((role) => [...(rules.roles.get(role)?.values() ?? [])].flat());
  return needs.find((need) => !rights.includes(need));
}

function change(rules: Rules, made: UserChange): void {
  const { users, roles } = rules;
  const { type } = made;
  if (type === "enable" || type === "disable") rules.isEnabled = type === "enable";
  else if (type === "add-user") users.set(made.user, { hash: made.hash, roles: new Set() });
  else if (type === "set-password") users.get(made.user)!.hash = made.hash;
  else if (type === "delete-user") users.delete(made.user);
  else if (type === "grant-role") users.get(made.user)!.roles.add(made.role);
  else if (type === "revoke-role") users.get(made.user)!.roles.delete(made.role);
  else if (type === "add-role") roles.set(made.role, new Map());
  else if (type === "delete-role") {
    roles.delete(made.role);
    for (const user of users.values()) user.roles.delete(made.role);
  } else if (type === "grant-permission" || type === "revoke-permission") {
    const { role, range } = made;
    for (const access of made.access === "readwrite" ? (["read", "write"] as const) : [made.access]) {
      const rights = type === "grant-permission" ? rightsOn(access, range) : [];
      roles.get(role)!.set(`${access} ${range.start.toHex()} ${range.end?.toHex()}`, rights);
    }
  }
}

function needsOfCommand(command: LogCommand): Right[] {
  if (command.type === "put" || command.type === "delete") return rightsOn("write", command.key);
  return command.type === "transaction" ? needsOfTransaction(command.transaction) : ["write the users"];
}

function needsOfTransaction({ comparisons, ifTrue, ifFalse }: Transaction): Right[] {
  return [
    ...comparisons.flatMap(({ keys }) => rightsOn("read", keys)),
    ...[...ifTrue, ...ifFalse].flatMap(needsOfOperation),
  ];
}

function needsOfOperation(operation: TxnOperation): Right[] {
  if (operation.type === "transaction") return needsOfTransaction(operation.transaction);
  if (operation.type === "grant" || operation.type === "revoke") return [];
  const keys = "key" in operation ? operation.key : operation.range;
  if (operation.type === "get" || operation.type === "range") return rightsOn("read", keys);
  const showsValue = operation.type === "add" || operation.returnsPrevious;
  return [...rightsOn("write", keys), ...(showsValue ? rightsOn("read", keys) : [])];
}

function rightsOn(access: "read" | "write", keys: Bytes | KeyRange): Right[] {
  const has = (key: string) =>
    "start" in keys
      ? key >= fromUtf8(keys.start) && (keys.end === undefined || key < fromUtf8(keys.end))
      : key === fromUtf8(keys);
  return guestKeys.filter(has).map((key): Right => `${access} ${key}`);
}
