import type { Socket } from "../env/net/net.ts";
import type { Login } from "../kv/users/login.ts";
import { type Credential, tokenBytesMax } from "../kv/users/user-messages.ts";
import type { Admitted } from "../service/access/logins.ts";
import { ServiceError } from "../service/service-error.ts";
import { errors } from "./errors.ts";
import type { HostGateway } from "./etcd-host.ts";

/** A token comes with each call. So many verified ones are remembered, to spare their signatures. */
const tokensMax = 4096;

export type Client = Pick<Socket, "remote" | "certificate">;

/** Finds the user of a call: that of its token, or else that of its connection's certificate. */
export class CallLogins {
  readonly #gateway: HostGateway;
  readonly #byToken = new Map<string, Login>();
  readonly #byCertificate = new WeakMap<Client, Login>();

  constructor(gateway: HostGateway) {
    this.#gateway = gateway;
  }

  /** Returns a promise only if it must ask. That rejects with an EtcdError or a ServiceError. */
  loginOf(token: string | undefined, client: Client): Login | undefined | Promise<Login | undefined> {
    const gateway = this.#gateway;
    if (token === undefined && (client.certificate?.name === undefined || !gateway.usersAreOn))
      return undefined;
    const known = token === undefined ? this.#byCertificate.get(client) : this.#byToken.get(token);
    return known !== undefined && gateway.isValid(known) ? known : this.#ask(token, client);
  }

  async #ask(token: string | undefined, client: Client): Promise<Login | undefined> {
    const credential: Credential =
      token === undefined ? { type: "certificate" } : { type: "token", token: token.slice(0, tokenBytesMax) };
    const { login } = await logIn(this.#gateway, credential, client).catch((error: unknown) => {
      if (!(error instanceof ServiceError) || error.status !== "ErrUnauthenticated") throw error;
      throw token === undefined ? errors.permissionDenied : errors.invalidToken;
    });
    if (login === undefined) return undefined;
    if (this.#byToken.size >= tokensMax) this.#byToken.delete(this.#byToken.keys().next().value!);
    if (token === undefined) this.#byCertificate.set(client, login);
    else this.#byToken.set(token, login);
    return login;
  }
}

/** Checks a credential, with the throttling and the audit log of all ports. Rejects with a ServiceError. */
export function logIn(
  gateway: HostGateway,
  credential: Credential,
  { remote, certificate }: Client,
): Promise<Admitted> {
  return new Promise((resolve, reject) =>
    gateway.logIn(credential, { remote, certificateName: certificate?.name }, (verdict) =>
      "status" in verdict ? reject(new ServiceError(verdict.status, verdict.text)) : resolve(verdict),
    ),
  );
}
