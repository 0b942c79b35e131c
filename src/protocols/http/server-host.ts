import { parseAddress } from "../../address/address.ts";
import { withFindings } from "../../api/delays.ts";
import type { ClientUrl } from "../../client/client-url.ts";
import { statusOfReply } from "../../client/cluster/cluster-status.ts";
import type { KVClient } from "../../client/kv-client.ts";
import { userListOf } from "../../client/users/user-list.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { usersViewOf } from "../../service/access/users-view.ts";
import { figuresOf } from "../../service/figures.ts";
import type { HttpPortHost } from "../../service/port-host.ts";
import type { ChangeOrigin } from "../../wire/history/origin.ts";
import type { Login } from "../../wire/users/login.ts";
import type { Exchange } from "../http1/exchange.ts";
import { HttpError } from "../http1/http-error.ts";
import type { HttpRequestHead } from "../http1/request-head.ts";
import type { ClientAccess, HostCall, HttpHost } from "./http-host.ts";
import { LocalClients } from "./local-clients.ts";
import { ownPermissionsOf } from "./own-permissions.ts";
import { type HttpPortName, RequestGuard } from "./request-guard.ts";
import { WorkLimits } from "./work-limits.ts";

/** Serves the API on a port of a server, from that member's own state. */
export class ServerHost implements HttpHost {
  readonly env: HttpHost["env"];
  readonly build: HttpHost["build"];
  readonly dataDir: string;
  readonly log: HttpHost["log"];
  readonly limits: HttpHost["limits"];
  readonly work: WorkLimits;
  readonly server: NonNullable<HttpHost["server"]>;
  readonly #port: HttpPortHost;
  readonly #name: HttpPortName;
  readonly #clients: LocalClients;

  constructor(port: HttpPortHost, name: HttpPortName) {
    const { services, monitor } = port;
    ({ env: this.env, build: this.build, dataDir: this.dataDir, log: this.log, limits: this.limits } = port);
    this.work = new WorkLimits(() => services.connectionsMaxOf(name), port.limits);
    this.server = { services, monitor, guard: new RequestGuard(port, name, this.work) };
    this.#port = port;
    this.#name = name;
    this.#clients = new LocalClients(port);
  }

  /** The main port is for programs. */
  get consolePage(): HttpHost["consolePage"] {
    if (this.#name !== "http") return undefined;
    const access = {
      usersOn: this.server.services.isAuthEnabled,
      writesAllowed: this.server.guard.allowsWrites,
    };
    return { access, keySeparators: this.#port.keySeparators };
  }

  get clusterId(): string | undefined {
    return this.server.services.member?.clusterId;
  }

  admit(head: HttpRequestHead, exchange: Exchange, isPublic: boolean): Promise<Login | undefined> {
    return this.server.guard.admit(head, exchange, isPublic);
  }

  clientOf(access: ClientAccess, exchange: Exchange): KVClient {
    return this.#clients.of(access, exchange);
  }

  watchAge(): () => number | undefined {
    // At a standby, the age includes its lag.
    const ageMs = this.server.services.member?.standby.ageMs;
    return () => (typeof ageMs === "number" ? ageMs : undefined);
  }

  async accessOf({ headers, exchange }: HostCall): Promise<object> {
    const { guard, services } = this.server;
    const visitor = await guard.identify(headers, exchange).catch((error: unknown) => {
      if (!(error instanceof HttpError && error.status === 401)) throw error;
    });
    return {
      usersOn: services.isAuthEnabled,
      user: visitor?.name || undefined,
      writesAllowed: guard.allowsWrites,
      ...this.#permissionsOf(visitor?.login),
    };
  }

  /** Reads this member's copy of the users, so that the console also opens without a quorum. */
  #permissionsOf(login: Login | undefined): object | undefined {
    const { member } = this.server.services;
    const own = member?.users.userOf(login);
    if (own === undefined || !member?.authorizer.isEnabled) return undefined;
    const isAdmin = member.authorizer.rightsOf(login).is("admin");
    const list = userListOf(JSON.stringify(usersViewOf(member.users, own, isAdmin)));
    return ownPermissionsOf({
      ...list,
      isEnabled: true,
      ...(isAdmin && member.authorizer.isSecure && { isSecure: true }),
    });
  }

  async statusOf({ client }: HostCall): ReturnType<HttpHost["statusOf"]> {
    const self = (await client.status())[0]!;
    const peers = (await this.server.services.askPeersForStatus()).map(
      ({ member: { nodeId, name, address }, result }) => ({
        nodeId,
        ...(name && { name }),
        ...statusOfReply(address, result),
      }),
    );
    return { self, nodes: withFindings([self, ...peers]) };
  }

  async clusterUrlOf({ client }: HostCall): Promise<ClientUrl> {
    const { clientTls } = this.#port;
    if (clientTls !== undefined && clientTls.exportCa === undefined)
      throw new KvraftError(
        "USAGE",
        'Cannot make a URL: this server does not know the CA of its certificate; use "kvraft user add --url" with --cacert',
      );
    const servers = (await client.members()).members.flatMap(({ address }) => parseAddress(address) ?? []);
    return { servers, tls: clientTls?.exportCa && { ca: clientTls.exportCa() } };
  }

  figures(): Promise<object> {
    return figuresOf(this.server.services.member);
  }

  originOf({ turns }: HostCall, _: Bytes, revision: number): Promise<ChangeOrigin> {
    return turns.run(() => this.server.services.originOf(revision));
  }

  close(): void {
    this.#clients.close();
  }
}
