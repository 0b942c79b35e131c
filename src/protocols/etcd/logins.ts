import { type Credential, tokenBytesMax } from "../../api/calls/users.ts";
import { ServiceError } from "../../api/service-error.ts";
import { defaultTokenRenewal, defaultTokenTtlMs } from "../../config/defaults.ts";
import type { Socket } from "../../env/net/net.ts";
import { code, errors, ownError } from "../../etcd-format/errors.ts";
import type { ReadonlyUserTable } from "../../kv/users/user-table.ts";
import type { Admitted } from "../../service/access/logins.ts";
import { isFromEtcdApi, isSignedByListedKey } from "../../service/access/tokens.ts";
import type { EtcdHost } from "../../service/port-host.ts";
import type { Login } from "../../wire/users/login.ts";

/** So many tokens are remembered. A forgotten one stays valid for the life that it was signed with. */
const tokensMax = 32_768;

export type ClientIdentity = Pick<Socket, "remote" | "certificate" | "isEncrypted">;

interface SeenToken {
  /** The token's login. If use may prolong the token, its expiry is removed, so that a call can outlive the token. */
  readonly login: Login;
  readonly mayBeProlonged: boolean;
  /** Until when the token is valid, even if it is not used again. */
  untilMs: number;
}

/**
 * Which tokens follow etcd's rules. The own ones are those from Authenticate, while their signing key is listed. Any other
 * then expires as it does in kvraft's protocols.
 */
type Prolonging = "all tokens" | "own tokens";

/** Finds the user of a call: that of its token, or else that of its connection's certificate. Use keeps a token valid. */
export class CallLogins {
  readonly #host: EtcdHost;
  readonly #prolonging: Prolonging;
  /** The least recently used token is the first. */
  readonly #byToken = new Map<string, SeenToken>();
  readonly #byCertificate = new WeakMap<ClientIdentity, Login>();
  #epoch: ReadonlyUserTable["tokenEpoch"] | undefined;

  constructor(host: EtcdHost, prolonging: Prolonging) {
    this.#host = host;
    this.#prolonging = prolonging;
  }

  /**
   * Returns a call's login: at once if it is cached, and otherwise as a promise, which rejects with an EtcdError or a
   * ServiceError.
   */
  loginOf(token: string | undefined, client: ClientIdentity): Login | undefined | Promise<Login | undefined> {
    const { services } = this.#host;
    if (token === undefined && (client.certificate?.loginName === undefined || !services.isAuthEnabled))
      return undefined;
    const known = token === undefined ? this.#byCertificate.get(client) : this.#use(token);
    return known !== undefined && services.isValid(known) ? known : this.#ask(token, client);
  }

  #use(token: string): Login | undefined {
    const { authorizer, users } = this.#host.services.requireMember();
    if (this.#epoch !== users.tokenEpoch) this.#byToken.clear();
    this.#epoch = users.tokenEpoch;
    const seen = this.#byToken.get(token);
    if (seen === undefined || !seen.mayBeProlonged) return seen?.login;
    if (this.#prolonging === "own tokens" && !isSignedByListedKey(seen.login, users)) return undefined;
    const renewedMs = this.#renewedMs;
    if (seen.untilMs === renewedMs) return seen.login;
    this.#byToken.delete(token);
    if (authorizer.wallMs >= seen.untilMs) return undefined;
    seen.untilMs = renewedMs ?? seen.untilMs;
    this.#byToken.set(token, seen);
    return seen.login;
  }

  /** When a token that is used now ends. Undefined if use does not prolong it. */
  get #renewedMs(): number | undefined {
    const { tokenRenewal = defaultTokenRenewal, tokenTtlMs = defaultTokenTtlMs } = this.#host.settings;
    return tokenRenewal ? this.#host.services.requireMember().authorizer.wallMs + tokenTtlMs : undefined;
  }

  async #ask(token: string | undefined, client: ClientIdentity): Promise<Login | undefined> {
    const credential: Credential =
      token === undefined ? { type: "certificate" } : { type: "token", token: token.slice(0, tokenBytesMax) };
    const admitted = await logIn(this.#host, credential, client).catch((error: unknown) => {
      if (!(error instanceof ServiceError) || error.status !== "ErrUnauthenticated") throw error;
      throw token === undefined ? errors.permissionDenied : errors.invalidToken;
    });
    if (admitted.login === undefined) return undefined;
    const { expiresMs = 0 } = admitted.login;
    const mayBeProlonged = this.#prolonging === "all tokens" || isFromEtcdApi(expiresMs);
    const login = mayBeProlonged ? { ...admitted.login, expiresMs: undefined } : admitted.login;
    if (token === undefined) this.#byCertificate.set(client, login);
    else this.#byToken.set(token, { login, mayBeProlonged, untilMs: this.#renewedMs ?? expiresMs });
    if (this.#byToken.size > tokensMax) this.#byToken.delete(this.#byToken.keys().next().value!);
    return login;
  }
}

/** Checks a credential, with the throttling and the audit log of all ports. Rejects with a ServiceError or an EtcdError. */
export function logIn(
  { services, settings }: EtcdHost,
  credential: Credential,
  { remote, certificate }: ClientIdentity,
): Promise<Admitted> {
  const origin = {
    remote,
    certificateName: certificate?.loginName,
    tokenLifeMs: settings.tokenTtlMs,
    isEtcdApi: true,
  };
  return new Promise((resolve, reject) =>
    services.logIn(credential, origin, (verdict) => {
      if (!("status" in verdict)) resolve(verdict);
      else if ("isThrottled" in verdict) reject(ownError(code.resourceExhausted, verdict.text));
      else reject(new ServiceError(verdict.status, verdict.text));
    }),
  );
}
