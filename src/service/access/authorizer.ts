import { adminRights, noRights } from "../../kv/users/granted-rights.ts";
import { isPermitted, type Request, type Rights } from "../../kv/users/permissions.ts";
import type { ReadonlyUserTable } from "../../kv/users/user-table.ts";
import { urlAdvice } from "../../lib/advice.ts";
import { type Author, nobody } from "../../wire/command-head.ts";
import { clusterLogin, type Login } from "../../wire/users/login.ts";
import type { CallerIdentity } from "../caller.ts";
import type { Problem } from "../command-limits.ts";
import type { AuditLog } from "./audit-log.ts";
import { interimLogin, isKeyHolderOnlyAdmin, keyHolderName, keyHolderUserOf } from "./key-holder.ts";
import { missingRight } from "./missing-right.ts";
import { isSignedByListedKey, lastResetOf } from "./tokens.ts";

/** Authorizes requests against this node's copy of the users and roles, and builds the error messages for denied ones. */
export class Authorizer {
  /** The cluster's wall time in ms, used to detect expired tokens. A timer updates it, so requests need not read a clock. */
  wallMs = 0;
  /** A secure server serves no anonymous client, whatever the replicated state says. */
  readonly isSecure: boolean;
  readonly #users: ReadonlyUserTable;
  readonly #audit: AuditLog | undefined;
  readonly #isJoining: () => boolean;

  constructor(users: ReadonlyUserTable, audit?: AuditLog, isJoining = () => false, isSecure = false) {
    this.isSecure = isSecure;
    this.#users = users;
    this.#audit = audit;
    this.#isJoining = isJoining;
  }

  /**
   * Whether this node is a new server that is still applying the log entries from before it joined. Until it has caught up,
   * its users and roles are outdated, and it may wrongly see authentication as disabled. So it must not return data until
   * the leader has confirmed that it is up to date.
   */
  get isJoining(): boolean {
    return this.#isJoining();
  }

  /** Whether clients must log in. */
  get isEnabled(): boolean {
    return this.isSecure || this.#users.meta.isEnabled;
  }

  /** The version number of the users and roles. It grows with each change to them. */
  get revision(): number {
    return this.#users.meta.revision;
  }

  rightsOf(login: Login | undefined): Rights {
    const users = this.#users;
    if (this.isSecure) {
      if (login?.principal === interimLogin.principal) return keyHolderUserOf(users) ? noRights : adminRights;
      if (!users.meta.isEnabled && login?.principal !== clusterLogin.principal) return noRights;
    }
    return this.#hasExpired(login) && this.isEnabled ? noRights : users.rightsOf(login);
  }

  /** Returns undefined if the request is permitted. Otherwise returns the refusal, and records it in the audit log. */
  refusalOf(caller: CallerIdentity, request: Request): Problem | undefined {
    const rights = this.rightsOf(caller.login);
    return isPermitted(request, rights) ? undefined : this.#refuse(caller, request, rights);
  }

  /**
   * Refuses a user who may write no key. A lease is protected by its keys, so `isPermitted` leaves an empty one open to
   * every user. It cannot have this rule, because it also decides the results of entries that are in the log already.
   */
  readerRefusalOf(caller: CallerIdentity, request: Request, action: string): Problem | undefined {
    const rights = this.rightsOf(caller.login);
    if (rights.mayWriteAny) return undefined;
    return this.#refuse(caller, request, rights, `permission to write any key, which is needed to ${action}`);
  }

  /**
   * A quick check before a request is queued: returns a refusal if a required login is missing or expired. Permissions are
   * checked later, by `refusalOf`, because this node's copy of them may still be out of date.
   */
  earlyRefusalOf(caller: CallerIdentity, request: Request): Problem | undefined {
    const { login } = caller;
    const isStranger = login === undefined ? this.isEnabled : this.#hasExpired(login);
    return isStranger && !isPermitted(request, noRights)
      ? this.#refuse(caller, request, noRights)
      : undefined;
  }

  /**
   * Returns the fields that identify the sender of a command. The fields also mark the command as already checked against
   * the current permissions. So call this only right after `refusalOf` has permitted the command.
   */
  authorOf(login: Login | undefined): Author {
    // Without a login, the author is `nobody`. This is safe even if authentication is turned on before the command is
    // applied: `nobody` has `permissionRevision` 0, so the state machine sees that the permissions have changed, and checks
    // the command again.
    if (login === undefined) return nobody;
    return {
      principal: login.principal,
      userGeneration: login.userGeneration,
      permissionRevision: this.revision,
    };
  }

  /** Writes an audit record for an administrative request that was permitted, such as a membership change. */
  record({ login, source }: CallerIdentity, request: string, details: object): void {
    if (login === undefined && this.#audit?.admitsAnother() === false) return;
    this.#audit?.record({
      event: "request",
      request,
      user: this.#nameOf(login),
      from: source.remote,
      ...details,
    });
  }

  #hasExpired(login: Login | undefined): boolean {
    if (login?.lastReset !== undefined && login.lastReset !== lastResetOf(this.#users)) return true;
    if (login?.expiresMs === undefined) return false;
    return login.expiresMs <= this.wallMs || !isSignedByListedKey(login, this.#users);
  }

  #nameOf(login: Login | undefined): string | undefined {
    if (login?.principal === interimLogin.principal) return keyHolderName;
    return login && this.#users.withPrincipal(login.principal)?.name;
  }

  #refuse({ login, source }: CallerIdentity, request: Request, rights: Rights, missing?: string): Problem {
    const user = this.#nameOf(login);
    const who = user === undefined ? "a client" : `the user "${user}"`;
    const problem: Problem = rights.is("user")
      ? {
          status: "ErrPermission",
          text: `Permission denied: ${who} does not have ${missing ?? missingRight(request, rights)}`,
        }
      : { status: "ErrUnauthenticated", text: this.#whyNoUser(login) };
    const type = request.type === "query" ? "page" : request.type;
    this.#audit?.refused({ request: type, user, from: source.remote, reason: problem.text });
    return problem;
  }

  #whyNoUser(login: Login | undefined): string {
    if (login === undefined && this.isSecure)
      return `The cluster serves only its users; log in, or ${urlAdvice}`;
    if (login === undefined && isKeyHolderOnlyAdmin(this.#users)) return noAdminText;
    if (login === undefined)
      return "The cluster serves only its users; log in with a name and a password, or with a certificate";
    if (this.#hasExpired(login)) return expiredText;
    return "The login has ended, because the user was deleted or has a new password; log in again";
  }
}

const noAdminText =
  "The cluster serves only its users, and its only administrator is the holder of the cluster key, who can log in only " +
  'to a secure server; log in as another user. To get an administrator, start the servers with "secure: true" and add ' +
  'one, or disable authentication with "kvraft auth reset"';

export const expiredText = "The token has expired; log in again";
