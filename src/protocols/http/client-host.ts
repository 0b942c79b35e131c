import { adminCalls } from "../../api/admin-calls.ts";
import { leaderOf } from "../../api/cluster-health.ts";
import type { ClientCore } from "../../client/client-core.ts";
import type { ClientUrl } from "../../client/client-url.ts";
import { statusThroughMember } from "../../client/cluster/status-through-member.ts";
import type { KVClient } from "../../client/kv-client.ts";
import { readChangeOrigin } from "../../client/reads/change-origin.ts";
import { readUsers } from "../../client/users/user-calls.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { ChangeOrigin } from "../../wire/history/origin.ts";
import type { HttpRequestHead } from "../http1/request-head.ts";
import { unauthenticated } from "./authorization.ts";
import { checkOrigin } from "./browser-guard.ts";
import type { ClientAccess, HostCall, HttpHost } from "./http-host.ts";
import { ownPermissionsOf } from "./own-permissions.ts";
import { WorkLimits } from "./work-limits.ts";

export interface ClientHostOptions extends Pick<HttpHost, "env" | "build" | "dataDir" | "log" | "clusterId"> {
  readonly client: KVClient;
  /** Has the option `readsStale`. So has `core`, which makes the calls that a client lacks. */
  readonly staleClient: KVClient;
  readonly core: ClientCore;
  /** The age of the data in the last answer that `staleClient` has got. */
  readonly ageMs: () => number | undefined;
  readonly keySeparators: string;
  readonly clusterUrl: () => Promise<ClientUrl>;
  /** Whether a request has shown the token of this run. */
  readonly isToken: (shown: string) => boolean;
}

export const consoleConnectionsMax = 256;
/** The highest limits that a server can have. The cluster checks its own. */
export const consoleLimits = { keyBytes: 2 ** 20, valueBytes: 16 * 2 ** 20, clientBytes: 256 * 2 ** 20 };

/** Serves the API in `kvraft console`: to whoever shows the token of this run, with the login of the command. */
export class ClientHost implements HttpHost {
  readonly env: HttpHost["env"];
  readonly build: HttpHost["build"];
  readonly dataDir: string;
  readonly log: HttpHost["log"];
  readonly clusterId: string | undefined;
  readonly consolePage: HttpHost["consolePage"];
  readonly limits = consoleLimits;
  readonly work = new WorkLimits(() => consoleConnectionsMax, consoleLimits);
  readonly server = undefined;
  readonly #options: ClientHostOptions;

  constructor(options: ClientHostOptions) {
    ({
      env: this.env,
      build: this.build,
      dataDir: this.dataDir,
      log: this.log,
      clusterId: this.clusterId,
    } = options);
    // Everybody on this machine can read the page, so it does not say whether the cluster has users.
    const access = { usersOn: true, writesAllowed: true, needsLink: true };
    this.consolePage = { access, keySeparators: options.keySeparators };
    this.#options = options;
  }

  async admit(head: HttpRequestHead): Promise<undefined> {
    checkOrigin(head, []);
    const [, token = ""] = /^Bearer (.*)/i.exec(head.headers.get("authorization") ?? "") ?? [];
    if (!this.#options.isToken(token))
      throw unauthenticated("Open the link that kvraft console has printed; each run has a new one");
  }

  clientOf({ readsStale }: ClientAccess): KVClient {
    return readsStale ? this.#options.staleClient : this.#options.client;
  }

  watchAge(): () => number | undefined {
    return this.#options.ageMs;
  }

  async accessOf(): Promise<object> {
    const list = await readUsers(this.#options.core, "ask for the permissions", {});
    return { usersOn: list.isEnabled, user: list.user, writesAllowed: true, ...ownPermissionsOf(list) };
  }

  async statusOf(): ReturnType<HttpHost["statusOf"]> {
    const nodes = await statusThroughMember(this.#options.core);
    return { self: leaderOf(nodes) ?? nodes.find(({ reachable }) => reachable), nodes };
  }

  clusterUrlOf(): Promise<ClientUrl> {
    return this.#options.clusterUrl();
  }

  figures(): Promise<object> {
    const { calls } = this.#options.core;
    return calls.ask("read the figures", adminCalls.figures, undefined, {}, { parse: JSON.parse });
  }

  originOf({ client }: HostCall, key: Bytes, revision: number): Promise<ChangeOrigin> {
    return readChangeOrigin(client, key, revision);
  }

  close(): void {}
}
