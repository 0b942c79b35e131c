import { isLoopbackHost } from "../../address/address.ts";
import type { Credential } from "../../api/calls/users.ts";
import { withTimeout } from "../../env/tasks/waits.ts";
import type { Admitted } from "../../service/access/logins.ts";
import type { HttpPortHost } from "../../service/port-host.ts";
import type { Login } from "../../wire/users/login.ts";
import type { Exchange } from "../http1/exchange.ts";
import { HttpError } from "../http1/http-error.ts";
import type { HttpRequestHead } from "../http1/request-head.ts";
import { busy } from "./api-errors.ts";
import { callMsMax } from "./api-limits.ts";
import { parseAuthorization, unauthenticated, usersUnknown } from "./authorization.ts";
import { checkHost, checkOrigin } from "./browser-guard.ts";
import type { WorkLimits } from "./work-limits.ts";

export type HttpPortName = "http" | "main";

/** Decides whether a request to a server may run, by checking its origin and its credentials. */
export class RequestGuard {
  readonly #host: HttpPortHost;
  readonly #port: HttpPortName;
  readonly #isOpenForWrites: boolean;
  readonly #work: WorkLimits;

  constructor(host: HttpPortHost, port: HttpPortName, work: WorkLimits) {
    const { settings } = host;
    this.#host = host;
    this.#port = port;
    this.#work = work;
    this.#isOpenForWrites =
      settings !== undefined && (settings.allowWrites || isLoopbackHost(settings.listen.host));
  }

  get allowsWrites(): boolean {
    return this.#isOpenForWrites || this.#host.services.isAuthEnabled;
  }

  /**
   * Checks a request's origin and credentials, and returns its login or rejects with an HttpError. Roles are checked later.
   */
  async admit(head: HttpRequestHead, exchange: Exchange, isPublic: boolean): Promise<Login | undefined> {
    const { services, settings, address, tls } = this.#host;
    const isApi = head.path.startsWith("/v1/");
    if (isApi) checkOrigin(head, settings?.hosts ?? []);
    // Serve metrics without a login while the server has no replica to check it. They reveal no data, and alerts need them.
    if (head.path === "/metrics" && services.member === undefined && this.#port === "http") return undefined;
    const visitor =
      isPublic || !hasCredentials(head, exchange) ? undefined : await this.identify(head.headers, exchange);
    const login = visitor?.login;
    // Check the Host header to stop DNS rebinding (a web page that reaches this server through the attacker's own domain).
    // With authentication or TLS the check is not needed, because the attacker has no password or certificate.
    if (isApi && !services.isAuthEnabled && tls === undefined)
      checkHost(head, [address.host, ...(settings ? [settings.listen.host, ...settings.hosts] : [])]);
    if (isPublic) return undefined;
    if (login === undefined && services.isAuthEnabled) {
      if (hasCredentials(head, exchange)) throw usersUnknown();
      const text =
        "The cluster serves only its users; send a password (curl -u NAME), or a token from /v1/login";
      services.auditRefusal(exchange.socket.remote, text);
      throw unauthenticated(text);
    }
    if (head.method === "GET" || head.method === "HEAD" || this.allowsWrites) return login;
    if (visitor?.isUnsure) throw usersUnknown();
    const problem = "authentication is disabled, and other machines can reach this HTTP port";
    const advice = 'enable authentication with "kvraft auth enable", or set http.allowWrites to true';
    throw new HttpError(403, "WritesOff", `Cannot write: ${problem}; ${advice}`);
  }

  /** Checks the credentials of a request. Returns undefined if it has none. Rejects with an HttpError. */
  async identify(headers: HttpRequestHead["headers"], exchange: Exchange): Promise<Admitted | undefined> {
    const header = headers.get("authorization");
    if (header !== undefined) return this.logIn(parseAuthorization(header), exchange);
    return exchange.socket.certificate && this.logIn({ type: "certificate" }, exchange);
  }

  async logIn(credential: Credential, { socket }: Exchange): Promise<Admitted> {
    // The number of concurrent password checks is limited. Logins with a token or a certificate do not count against that
    // limit, so they still work during a flood of password logins.
    const release = this.#work.reserve(credential.type === "password" ? "checks of passwords" : "nothing");
    const { promise, resolve, reject } = Promise.withResolvers<Admitted>();
    let isDecided = false;
    this.#host.services.logIn(
      credential,
      { remote: socket.remote, certificateName: socket.certificate?.loginName },
      (verdict) => {
        isDecided = true;
        if ("login" in verdict) resolve(verdict);
        else if (verdict.status === "ErrUnauthenticated") reject(unauthenticated(verdict.text));
        else reject(new HttpError(503, verdict.status, verdict.text, "not-done"));
      },
    );
    try {
      // A valid token is checked at once, and needs no timer.
      const admitted = await (isDecided ? promise : withTimeout(this.#host.env.clock, callMsMax, promise));
      if (admitted === undefined) throw busy("the login takes too long");
      return admitted;
    } finally {
      release();
    }
  }
}

export function hasCredentials({ headers }: HttpRequestHead, { socket }: Exchange): boolean {
  return headers.has("authorization") || socket.certificate !== undefined;
}
