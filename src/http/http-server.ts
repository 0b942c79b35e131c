import type { KVClient } from "../client/kv-client.ts";
import { type Given, parseParameters } from "./api/parameters.ts";
import type { Route } from "./api/route.ts";
import { findRoute } from "./api/routes.ts";
import { checkHost, checkOrigin, isLoopback } from "./browser-guard.ts";
import { busy, HttpError, httpErrorOf } from "./http-error.ts";
import type { HttpHost } from "./http-host.ts";
import { callShareMax, jsonBytesMax, streamShareMax } from "./http-limits.ts";
import { LocalClients } from "./local-clients.ts";
import type { Exchange } from "./wire/exchange.ts";
import { HttpListener } from "./wire/http-listener.ts";
import type { RequestHead } from "./wire/request-head.ts";
import type { HttpResponse } from "./wire/response.ts";
import { TurnBudget } from "./wire/turn-budget.ts";

/** The HTTP port of a server. It decides whether a request may run, and passes the request to its route. */
export class HttpServer {
  readonly #host: HttpHost;
  readonly #turns: TurnBudget;
  readonly #listener: HttpListener;
  readonly #clients: LocalClients;
  /** How many more requests of each kind may begin. */
  readonly #room: Record<NonNullable<Route["counts"]> | "requests", number>;

  /** Listens on the port. Throws a KvraftError when this is not possible. */
  constructor(host: HttpHost) {
    const { env, settings, limits, log } = host;
    this.#host = host;
    this.#turns = new TurnBudget(env.clock);
    this.#room = {
      requests: Math.floor(settings.connections * callShareMax),
      "event streams": Math.floor(settings.connections * streamShareMax),
      // Each backup takes a thread, and disk space for the whole database.
      backups: 1,
      nothing: Number.POSITIVE_INFINITY,
    };
    this.#listener = new HttpListener({
      ...{ env, log, address: settings.listen, turns: this.#turns },
      connectionsMax: settings.connections,
      bytesMax: limits.clientBytes,
      answer: (head, exchange) => this.#answer(head, exchange),
    });
    this.#clients = new LocalClients(host);
  }

  get port(): number {
    return this.#listener.port;
  }

  close(): void {
    this.#listener.close();
    this.#clients.close();
  }

  async #answer(head: RequestHead, exchange: Exchange): Promise<HttpResponse> {
    try {
      return await this.#route(head, exchange);
    } catch (error) {
      return httpErrorOf(error).response;
    }
  }

  async #route(head: RequestHead, exchange: Exchange): Promise<HttpResponse> {
    const [host, turns, clients] = [this.#host, this.#turns, this.#clients];
    const { route, ofPath } = findRoute(head);
    if (head.path.startsWith("/v1/")) {
      checkOrigin(head);
      checkHost(head, [host.address.host, host.settings.listen.host, ...host.settings.hosts]);
    }
    if (route.method !== "GET" && !route.isPublic && !this.#allowsWrites) throw writesAreOff();
    const given = await turns.run(() => parseParameters(ofPath, head.query, route.query ?? []));
    this.#checkKey(given);
    const body = await exchange.readBody(
      route.body === "application/octet-stream" ? host.limits.valueBytes : jsonBytesMax,
    );
    this.#takeRoom(route, exchange);
    let client: KVClient | undefined;
    return route.answer({
      ...{ host, given, headers: head.headers, body, exchange, turns },
      get client() {
        client ??= clients.of(exchange);
        return client;
      },
    });
  }

  get #allowsWrites(): boolean {
    const { allowWrites, listen } = this.#host.settings;
    return allowWrites || isLoopback(listen.host);
  }

  #checkKey({ key }: Given): void {
    const { keyBytes } = this.#host.limits;
    if (key !== undefined && key.length > keyBytes)
      throw new HttpError(
        413,
        "ErrTooLarge",
        `Cannot use a key of ${key.length} bytes: the limit is ${keyBytes}`,
      );
  }

  #takeRoom({ counts }: Route, exchange: Exchange): void {
    const kind = counts ?? "requests";
    if (this.#room[kind] === 0) throw busy(`too many ${kind} are under way`);
    this.#room[kind]--;
    exchange.defer(() => this.#room[kind]++);
  }
}

function writesAreOff(): HttpError {
  return new HttpError(
    403,
    "WritesOff",
    "Cannot write: users are off, and other machines can reach this HTTP port; " +
      'turn users on with "kvraft auth enable", or set http.allowWrites to true',
  );
}
