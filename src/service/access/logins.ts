import type { Credential, Grant, OwnPassword, UsersView } from "../../api/calls/users.ts";
import { ServiceError } from "../../api/service-error.ts";
import { isPermitted } from "../../kv/users/permissions.ts";
import type { ReadonlyUserTable } from "../../kv/users/user-table.ts";
import { abridged } from "../../lib/text.ts";
import type { ClusterTime } from "../../replica/cluster-time.ts";
import { checkedRotationLevel, type FeatureLevel } from "../../wire/feature-level.ts";
import type { Login } from "../../wire/users/login.ts";
import type { UserChange } from "../../wire/users/user-change.ts";
import type { StoredUser } from "../../wire/users/user-rows.ts";
import type { CallerIdentity, ClientConnection } from "../caller.ts";
import type { Problem } from "../command-limits.ts";
import type { RequestProcessor } from "../request-processor.ts";
import { tokenLifeMs } from "./access-limits.ts";
import type { AuditLog } from "./audit-log.ts";
import { expiredText } from "./authorizer.ts";
import { interimLogin, keyHolderName, keyHolderUserOf } from "./key-holder.ts";
import type { PasswordAttempt, PasswordChecks } from "./password-checks.ts";
import type { PasswordUses } from "./password-uses.ts";
import { claimsOf, lastResetOf, markedExpiry, signToken } from "./tokens.ts";
import { usersViewOf } from "./users-view.ts";

export interface LoginsOptions {
  readonly users: ReadonlyUserTable;
  readonly service: Pick<RequestProcessor, "authorizer" | "afterBarrier">;
  readonly time: Pick<ClusterTime, "wallMs">;
  readonly checks: PasswordChecks;
  readonly uses: PasswordUses;
  readonly audit: AuditLog | undefined;
  readonly warn: (line: string) => void;
  /** Whether servers must prove that they are members, by a cluster key or by certificates. */
  readonly checksPeers: () => boolean;
  readonly featureLevel: () => FeatureLevel;
  readonly newId: () => string;
  /** The life of a new token on the ports that have no setting for it. */
  readonly tokenLifeMs?: number | undefined;
}

/** Where a login comes from. `certificateName` is the name in the client's certificate, if that was verified. */
export interface LoginOrigin extends Pick<ClientConnection, "remote"> {
  readonly certificateName?: string | undefined;
  /** Whether the client has proven the cluster key to a secure server. */
  readonly holdsKey?: boolean;
  /** The life of a new token, if the port has a setting for it. */
  readonly tokenLifeMs?: number | undefined;
  readonly isEtcdApi?: boolean;
}

/** The result of a successful login. The server attaches `login` to the client's later requests. */
export interface Admitted extends Grant {
  readonly login: Login | undefined;
  /** True if the login is anonymous because users are off on this node, and this node may lack the newest changes. */
  readonly isUnsure?: boolean;
}

type Verdict = Admitted | (Problem & { readonly lacksSigningKey?: true });

const anonymous: Admitted = { name: "", token: "", lifeMs: 0, login: undefined };
const notCurrent: Problem = {
  status: "ErrWrongLeader",
  text: "This node cannot find out whether it knows the newest users",
};
/** The leader creates the first signing key at its next tick after the first user was added. */
const noSigningKey: Problem = {
  status: "ErrBusy",
  text: "The cluster has no key for tokens yet; try again in a moment",
};

const onlyKeyHolder: Problem = {
  status: "ErrBusy",
  text:
    "This secure server serves only the holder of the cluster key until authentication is enabled. A primary enables it " +
    "by itself, and a standby when its source does",
};

/** Handles the requests to log in, hash a password and list users. Works on any node, with any network protocol. */
export class Logins {
  readonly #options: LoginsOptions;

  constructor(options: LoginsOptions) {
    this.#options = options;
  }

  /**
   * Checks a credential, and calls `done` once, now or later.
   *
   * If no leader is reachable, the check uses this node's own list of users, which may be stale. This lets clients still log
   * in for status requests and stale reads. In that case:
   * - A failed login is reported as retryable.
   * - An old password may be accepted. That login ends when this node applies the password change.
   */
  login(credential: Credential, origin: LoginOrigin, answer: (verdict: Verdict) => void): void {
    const { service, users, uses, audit } = this.#options;
    const done = (verdict: Verdict): void => {
      if ("login" in verdict) uses.note(verdict.login, origin.remote);
      answer(verdict);
    };
    if (origin.holdsKey && credential.type === "certificate") return this.#byKey(done);
    const withoutHashing = credential.type === "token" ? this.#byToken(credential.token) : undefined;
    if (withoutHashing !== undefined && "login" in withoutHashing) return done(withoutHashing);
    service.afterBarrier((isCurrent) => {
      const name = credential.type === "password" ? credential.user : origin.certificateName;
      const { isSecure } = service.authorizer;
      if (isSecure && !users.meta.isEnabled) return done(onlyKeyHolder);
      const isUnusable =
        name === undefined || credential.type === "token" || (isSecure && name === keyHolderName);
      const user = isUnusable ? undefined : users.byName.get(name);
      const settle = (verdict: Verdict) => {
        if ("login" in verdict) return done(verdict);
        const problem = isCurrent ? verdict : { ...notCurrent, text: `${verdict.text}. ${notCurrent.text}` };
        // The password was right, and the caller tries again, so the logs get no refusal.
        if (verdict === noSigningKey) return done({ ...problem, lacksSigningKey: true });
        if (user === undefined && !service.authorizer.isEnabled)
          return done({ ...anonymous, isUnsure: !isCurrent });
        // Log the name only if the user exists: an unknown name is often a password typed into the wrong field.
        audit?.refused({ request: "login", user: user?.name, from: origin.remote, reason: verdict.text });
        if (credential.type === "password") this.#warnOfRefusal(user, origin, verdict);
        done(problem);
      };
      if (credential.type === "token") settle(this.#byToken(credential.token));
      else if (credential.type === "certificate") settle(byCertificate(name, user));
      else if (user === undefined && !service.authorizer.isEnabled)
        done({ ...anonymous, isUnsure: !isCurrent });
      else
        this.#options.checks.check({
          name: credential.user,
          user,
          password: credential.password,
          host: hostOf(origin),
          done: (verdict) =>
            settle(typeof verdict === "object" ? verdict : this.#byPassword(user, verdict, origin)),
        });
    });
  }

  /** Hashes a password for the changes `add-user` and `set-password`. */
  hash(caller: CallerIdentity, password: string, done: (hash: string | Problem) => void): void {
    const { service, checks } = this.#options;
    if (password === "") return done({ status: "NoKeyValue", text: "A password must not be empty" });
    service.afterBarrier((isCurrent) => {
      const problem = isCurrent
        ? service.authorizer.refusalOf(caller, { type: "hash-password" })
        : notCurrent;
      if (problem !== undefined) done(problem);
      else checks.hash(password, hostOf(caller.source), done);
    });
  }

  /**
   * Checks the caller's present password, and returns the change that replaces it. Rejects with a ServiceError. A token is
   * no proof, and neither is the older password of a rotation, which may have leaked.
   */
  async ownPasswordChange(caller: CallerIdentity, { present, next }: OwnPassword): Promise<UserChange> {
    const { users, checks, audit } = this.#options;
    if (next === "") throw new ServiceError("NoKeyValue", "A password must not be empty");
    await this.#catchUp();
    const user = users.userOf(caller.login);
    if (user === undefined || user.hash === "")
      throw new ServiceError("ErrPermission", "Permission denied: the caller is no user with a password");
    const host = hostOf(caller.source);
    const verdict = await new Promise<Parameters<PasswordAttempt["done"]>[0]>((done) =>
      checks.check({ name: user.name, user, password: present, host, done }),
    );
    if (typeof verdict === "object") throw new ServiceError(verdict.status, verdict.text);
    if (verdict !== user.generation) {
      const found = verdict === false ? "wrong" : "the older one of a rotation";
      const reason = `Permission denied: the present password is ${found}`;
      audit?.refused({ request: "change-own-password", user: user.name, from: caller.source.remote, reason });
      throw new ServiceError("ErrPermission", reason);
    }
    const hash = await new Promise<string | Problem>((done) => checks.hash(next, host, done));
    if (typeof hash !== "string") throw new ServiceError(hash.status, hash.text);
    return { type: "change-own-password", user: user.name, hash, generation: verdict };
  }

  /**
   * Checks the caller's permission, and returns the changes that revoke all tokens. Rejects with a ServiceError. A reset
   * also disables authentication until the next change, which only a secure server does not obey.
   */
  async tokenRevocation(caller: CallerIdentity): Promise<UserChange[]> {
    const { service, users, newId } = this.#options;
    await this.#catchUp();
    const problem = service.authorizer.refusalOf(caller, { type: "revoke-tokens" });
    if (problem !== undefined) throw new ServiceError(problem.status, problem.text);
    if (!service.authorizer.isSecure)
      throw new ServiceError(
        "ErrPermission",
        "Cannot revoke the tokens: the cluster is not secure, so that would open it for a moment; give each user a new " +
          'password, which revokes that user\'s tokens, or see "kvraft help auth reset"',
      );
    service.authorizer.record(caller, "revoke-tokens", {});
    return [{ type: "reset", id: newId() }, ...(users.meta.isEnabled ? [{ type: "enable" } as const] : [])];
  }

  async #catchUp(): Promise<void> {
    if (!(await new Promise<boolean>((resolve) => this.#options.service.afterBarrier(resolve))))
      throw new ServiceError(notCurrent.status, notCurrent.text);
  }

  /**
   * Calls `done` with the users and roles that `caller` may see. With `isStale`, this node answers at once from its copy,
   * which may be outdated. Otherwise the read is linearizable.
   */
  view(caller: CallerIdentity, isStale: boolean, done: (view: UsersView | Problem) => void): void {
    const { service, users, checksPeers, featureLevel } = this.#options;
    const answer = (isCurrent: boolean) => {
      if (!isCurrent) return done(notCurrent);
      if (!caller.source.isOpen || caller.source.isBacklogged())
        return done({ status: "ErrBusy", text: "The client does not read its replies" });
      // Accept a client without a login, but refuse one whose login has expired. To get this result, choose the request type
      // for the permission check: `users-status` is always permitted, and `status` needs a valid login.
      const problem = service.authorizer.refusalOf(caller, {
        type: caller.login === undefined ? "users-status" : "status",
      });
      if (problem !== undefined) return done(problem);
      const isComplete = isPermitted({ type: "list-users" }, service.authorizer.rightsOf(caller.login));
      const showsGenerations = isComplete && featureLevel() >= checkedRotationLevel;
      done({
        ...usersViewOf(users, users.userOf(caller.login), isComplete, showsGenerations),
        isEnabled: service.authorizer.isEnabled,
        ...(caller.login?.principal === interimLogin.principal && { user: keyHolderName }),
        ...(isComplete && { checksPeers: checksPeers() }),
        ...(isComplete && service.authorizer.isSecure && { isSecure: true }),
      });
    };
    if (isStale && !service.authorizer.isJoining) answer(true);
    else service.afterBarrier(answer);
  }

  /** Issues no token, because a token would outlive a replaced key. */
  #byKey(done: (verdict: Verdict) => void): void {
    const { users, service } = this.#options;
    const admit = (): void => {
      const holder = keyHolderUserOf(users);
      done({
        name: keyHolderName,
        token: "",
        lifeMs: 0,
        login: { ...(holder ? loginOf(holder) : interimLogin), isWithoutPassword: true },
      });
    };
    // The leader may have the holder's user already, and would then refuse the interim login.
    if (keyHolderUserOf(users) === undefined) service.afterBarrier(admit);
    else admit();
  }

  /**
   * Called after a password check, with the `generation` of a right password. Returns a new token, or a refusal. The check
   * takes time: if the user was deleted or the password has ended meanwhile, the login is refused too.
   */
  #byPassword(
    user: StoredUser | undefined,
    generation: number | false,
    { tokenLifeMs: lifeMs = this.#options.tokenLifeMs ?? tokenLifeMs, isEtcdApi = false }: LoginOrigin,
  ): Verdict {
    const { users, time } = this.#options;
    const login = user && generation !== false ? loginOf({ ...user, generation }) : undefined;
    if (user === undefined || login === undefined || users.userOf(login) === undefined)
      return refusal("The name or the password is wrong");
    const [key] = users.signingKeys;
    if (key === undefined) return noSigningKey;
    const token = signToken(login, markedExpiry(Math.floor(time.wallMs) + lifeMs, isEtcdApi), key);
    return { name: user.name, token, lifeMs, login };
  }

  #warnOfRefusal(user: StoredUser | undefined, { remote }: LoginOrigin, { text }: Problem): void {
    const name = user === undefined ? "an unknown user" : JSON.stringify(user.name);
    this.#options.warn(`Refused a login of ${name} from ${remote}: ${text}`);
  }

  #byToken(token: string): Verdict {
    const { users, time } = this.#options;
    const login = claimsOf(token, users.signingKeys);
    if (login === undefined)
      return refusal("The token is corrupt, very old, or from another cluster; log in again");
    const lifeMs = Math.floor(login.expiresMs - time.wallMs);
    if (lifeMs <= 0) return refusal(expiredText);
    const user = users.userOf(login);
    if (user === undefined)
      return refusal("The user of the token was deleted or has a new password; log in again");
    return { name: user.name, token: "", lifeMs, login: { ...login, lastReset: lastResetOf(users) } };
  }
}

/** Logs a user in by client certificate. Issues no token, because a token would outlive a revoked certificate. */
function byCertificate(name: string | undefined, user: StoredUser | undefined): Verdict {
  if (user !== undefined)
    return { name: user.name, token: "", lifeMs: 0, login: { ...loginOf(user), isWithoutPassword: true } };
  if (name === undefined)
    return refusal("The connection has no verified client certificate; log in with a password");
  return refusal(
    `The certificate names ${JSON.stringify(abridged(name, 255))}, who is no user; add that user, or log in with a password`,
  );
}

function loginOf({ principal, generation }: StoredUser): Login {
  return { principal, userGeneration: generation, expiresMs: undefined };
}

function refusal(text: string): Problem {
  return { status: "ErrUnauthenticated", text };
}

function hostOf({ remote = "" }: LoginOrigin): string {
  return remote.replace(/:\d+$/, "");
}
