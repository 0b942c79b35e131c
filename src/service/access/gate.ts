import { type Author, nobody } from "../../kv/command-head.ts";
import { noRights } from "../../kv/users/granted-rights.ts";
import type { Login } from "../../kv/users/login.ts";
import { isPermitted, type Request, type Rights } from "../../kv/users/permissions.ts";
import type { Users } from "../../kv/users/user-table.ts";
import type { Asker } from "../caller.ts";
import type { Problem } from "../command-limits.ts";
import type { AuditLog } from "./audit-log.ts";
import { missingRight } from "./missing-right.ts";

/** Checks requests against the users and roles that this node has applied, and words the refusals. */
export class Gate {
  /** The cluster's wall time, for the expiry of tokens. A timer sets it, so that a request need not read a clock. */
  wallMs = 0;
  readonly #users: Users;
  readonly #audit: AuditLog | undefined;

  constructor(users: Users, audit?: AuditLog) {
    this.#users = users;
    this.#audit = audit;
  }

  /** Whether users are on. */
  get isEnabled(): boolean {
    return this.#users.meta.isEnabled;
  }

  /** Changes whenever users or roles change. */
  get revision(): number {
    return this.#users.meta.revision;
  }

  rightsOf(login: Login | undefined): Rights {
    return this.#hasExpired(login) && this.isEnabled ? noRights : this.#users.rightsOf(login);
  }

  /** Returns undefined if the request is permitted. Otherwise returns the refusal, and records it in the audit log. */
  refusalOf(asker: Asker, request: Request): Problem | undefined {
    const rights = this.rightsOf(asker.login);
    return isPermitted(request, rights) ? undefined : this.#refuse(asker, request, rights);
  }

  /**
   * Refuses a request that has no login, or an expired one, before the request takes any resources. Everything else is left
   * to `refusalOf`, because this node may not have applied the newest permissions yet.
   */
  earlyRefusalOf(asker: Asker, request: Request): Problem | undefined {
    const { login } = asker;
    const isStranger = login === undefined ? this.isEnabled : this.#hasExpired(login);
    return isStranger && !isPermitted(request, noRights) ? this.#refuse(asker, request, noRights) : undefined;
  }

  /** Returns the author to write into a command that `refusalOf` has just permitted. */
  authorOf(login: Login | undefined): Author {
    // The permission revision of `nobody` is never the present one while users are on, so apply checks such a command again.
    if (login === undefined) return nobody;
    return {
      principal: login.principal,
      userGeneration: login.userGeneration,
      permissionRevision: this.revision,
    };
  }

  /** Records a permitted request of an administrator in the audit log. */
  record({ login, source }: Asker, request: string, details: object): void {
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
    return login?.expiresMs !== undefined && login.expiresMs <= this.wallMs;
  }

  #nameOf(login: Login | undefined): string | undefined {
    return login && this.#users.withPrincipal(login.principal)?.name;
  }

  #refuse({ login, source }: Asker, request: Request, rights: Rights): Problem {
    const user = this.#nameOf(login);
    const who = user === undefined ? "a client" : `the user "${user}"`;
    const problem: Problem = rights.is("user")
      ? {
          status: "ErrPermission",
          text: `Permission denied: ${who} does not have ${missingRight(request, rights)}`,
        }
      : { status: "ErrUnauthenticated", text: this.#whyNoUser(login) };
    this.#audit?.refused({ request: request.type, user, from: source.remote, reason: problem.text });
    return problem;
  }

  #whyNoUser(login: Login | undefined): string {
    if (login === undefined)
      return "The cluster serves only its users; log in with a name and a password, or with a certificate";
    if (this.#hasExpired(login)) return expiredText;
    return "The login has ended, because the user was deleted or has a new password; log in again";
  }
}

export const expiredText = "The token has expired; log in again";
