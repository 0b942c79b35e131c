import { clientEndsOf, KVClient } from "../../client/kv-client.ts";
import { Scope } from "../../env/tasks/scope.ts";
import type { HttpPortHost } from "../../service/port-host.ts";
import { clientWatchesMax } from "../../wire/history/watch-messages.ts";
import type { Exchange } from "../http1/exchange.ts";
import { localDialer } from "../http1/local-dialer.ts";
import { busy } from "./api-errors.ts";
import { callMsMax, clientIdleMsMax, clientsMax } from "./api-limits.ts";
import type { ClientAccess } from "./http-host.ts";

interface Kept {
  readonly client: KVClient;
  /** The number of requests that use the client now. */
  requests: number;
  usedAtMs: number;
}

/** A pool of in-process KVClients that run HTTP requests. Requests with the same access and remote host share a client. */
export class LocalClients {
  readonly #host: HttpPortHost;
  readonly #kept = new Map<string, Kept>();
  readonly #scope: Scope;

  constructor(host: HttpPortHost) {
    this.#host = host;
    this.#scope = new Scope(host.env.clock);
    this.#scope.every(clientIdleMsMax, () => this.#closeIdle());
  }

  /**
   * Returns the client for `access`, and keeps it open until `exchange` ends. Throws an HttpError if too many are in use.
   */
  of(access: ClientAccess, exchange: Exchange): KVClient {
    const { login, readsStale } = access;
    const { remote } = exchange.socket;
    // Include the remote host in the pool key, so that the audit log attributes each request to the right machine.
    let name = login === undefined ? `${readsStale}` : JSON.stringify([access, remote.replace(/:\d+$/, "")]);
    // Each request may be a watch, so open another client if this one has reached the limit of watches.
    while (this.#kept.get(name)?.requests === clientWatchesMax) name += "+";
    const kept = this.#kept.get(name) ?? this.#open(name, access, remote);
    kept.requests++;
    exchange.defer(() => {
      kept.requests--;
      kept.usedAtMs = this.#host.env.clock.monotonicMs();
    });
    return kept.client;
  }

  close(): void {
    this.#scope.close();
    for (const name of this.#kept.keys()) this.#close(name);
  }

  #open(name: string, access: ClientAccess, remote: string): Kept {
    if (this.#scope.isClosed) throw busy("this server is stopping");
    if (this.#kept.size >= clientsMax) this.#makeRoom();
    const { clock, newName } = this.#host.env;
    const env = {
      clock,
      ...(newName && { newName }),
      net: localDialer(clock, access.login === undefined ? "the HTTP port" : remote, (socket) =>
        this.#host.services.accept(socket, access.login, access.readsStale),
      ),
    };
    const client = new KVClient(clientEndsOf([this.#host.address], env), {
      env,
      timeoutMs: callMsMax,
      pinned: true,
    });
    const kept = { client, requests: 0, usedAtMs: 0 };
    this.#kept.set(name, kept);
    return kept;
  }

  #makeRoom(): void {
    const unused = [...this.#kept].filter(([, { requests }]) => requests === 0);
    const [oldest] = unused.sort(([, a], [, b]) => a.usedAtMs - b.usedAtMs);
    if (oldest === undefined) throw busy(`requests with ${clientsMax} different logins are under way`);
    this.#close(oldest[0]);
  }

  #close(name: string): void {
    void this.#kept.get(name)?.client.close();
    this.#kept.delete(name);
  }

  #closeIdle(): void {
    const { clock } = this.#host.env;
    for (const [name, { requests, usedAtMs }] of this.#kept)
      if (requests === 0 && clock.monotonicMs() - usedAtMs >= clientIdleMsMax) this.#close(name);
  }
}
