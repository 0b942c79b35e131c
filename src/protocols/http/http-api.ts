import type { KVClient } from "../../client/kv-client.ts";
import { restartAdvice } from "../../client/kv-error.ts";
import type { CallSpan } from "../../service/port-host.ts";
import type { Status } from "../../wire/result-status.ts";
import type { Exchange } from "../http1/exchange.ts";
import { HttpError } from "../http1/http-error.ts";
import type { IterationBudget } from "../http1/iteration-budget.ts";
import type { HttpRequestHead } from "../http1/request-head.ts";
import type { HeaderFields, HttpResponse } from "../http1/response.ts";
import { repeatableBy, writeOptionsOf } from "./api/idempotency.ts";
import { checkUnusedBody, type GivenParameters, parseParameters } from "./api/parameters.ts";
import { checkNoCondition } from "./api/preconditions.ts";
import type { Route } from "./api/route.ts";
import { findRoute } from "./api/routes.ts";
import { busy, httpErrorOf, refusedStatusOf } from "./api-errors.ts";
import { connectionUses, jsonBytesMax, publicBodyBytesMax, transactionBytesMax } from "./api-limits.ts";
import { usersUnknown } from "./authorization.ts";
import { consoleFile } from "./console/console-files.ts";
import type { HttpHost } from "./http-host.ts";
import { lockKeysOf, meteredOf, withCountedBody } from "./http-meter.ts";
import { hasCredentials } from "./request-guard.ts";

const noOptions = {};

/** The HTTP API on one port. It checks each request, and passes it to its route. */
export class HttpApi {
  readonly #host: HttpHost;
  readonly #turns: IterationBudget;

  constructor(host: HttpHost, turns: IterationBudget) {
    this.#host = host;
    this.#turns = turns;
  }

  close(): void {
    this.#host.close();
  }

  answer(head: HttpRequestHead, exchange: Exchange): Promise<HttpResponse> {
    return this.#route(head, exchange, this.#spanOf(head, exchange)).catch((thrown: unknown) => {
      const error = httpErrorOf(thrown);
      if (error.status !== 401 && error.status !== 403) Object.assign(error.headers, this.#clusterHeaders);
      // With Basic, a browser opens its own login dialog. That suits only a person who visits a server's port for browsers.
      const { server, consolePage } = this.#host;
      const scheme = server && consolePage && !head.headers.has("kvraft-console") ? "Basic" : "Bearer";
      if (error.status === 401)
        error.headers["WWW-Authenticate"] = `${scheme} realm="kvraft", charset="UTF-8"`;
      return error.response;
    });
  }

  /** What a client needs for a session. The native protocol tells both to everybody. */
  get #clusterHeaders(): HeaderFields | undefined {
    const member = this.#host.server?.services.member;
    return member && { "Kvraft-Cluster": member.clusterId, "Kvraft-Time": `${member.status.nextBornMs}` };
  }

  /** Begins a span, which ends when the response is sent or the client is gone. */
  #spanOf({ method, headers }: HttpRequestHead, exchange: Exchange): CallSpan | undefined {
    const span = this.#host.server?.monitor.tracer?.begin(
      headers.get("traceparent"),
      headers.get("tracestate"),
    );
    if (span === undefined) return undefined;
    exchange.defer(() => {
      span.requestBytes = exchange.requestBytes;
      span.responseBytes = exchange.responseBytes;
      span.endHttp(method, exchange.status);
    });
    return span;
  }

  async #route(head: HttpRequestHead, exchange: Exchange, span: CallSpan | undefined): Promise<HttpResponse> {
    const [host, turns, services] = [this.#host, this.#turns, this.#host.server?.services];
    // Some proxies ask "OPTIONS *" to see whether the server is there.
    if (head.path === "*") return { status: 200, headers: {}, body: "" };
    const { consolePage } = host;
    const file = consolePage && consoleFile(head, consolePage);
    if (file !== undefined) return { status: 200, ...file };
    const { route, ofPath } = findRoute(head);
    if (span !== undefined) span.route = route.path;
    const login = await host.admit(head, exchange, route.isPublic === true);
    if (span !== undefined) span.login = login;
    const parse = (): GivenParameters => parseParameters(ofPath, head.query, route.query ?? []);
    const urlBytes = head.path.length + head.query.length;
    const given = turns.mayRun(urlBytes) ? parse() : await turns.run(parse, urlBytes);
    this.#checkKey(given);
    checkNoCondition(route, head.headers);
    const repeatable = repeatableBy(route, head.headers, given);
    const body = await exchange.readBody(this.#bodyBytesMaxOf(route));
    this.#checkCluster(given);
    if (route.body === undefined && body.length > 0) checkUnusedBody(body, given, route.query ?? []);
    const counts = route.counts ?? "requests";
    const problem = exchange.use(connectionUses[counts]);
    if (problem !== undefined) throw busy(problem);
    const release = host.work.reserve(counts, body.length);
    // A watch or a wait for a lock uses its login until it ends.
    if (route.counts !== undefined && services?.member !== undefined)
      exchange.defer(services.member.passwordUses.hold(login, exchange.socket.remote));
    const metered = meteredOf({ host, given, body, exchange }, route, login);
    if (route.isCoordination) services?.counter?.called(metered, metered.isWrite, lockKeysOf(given));
    const ageMs = given.stale ? host.watchAge() : undefined;
    let client: KVClient | undefined;
    let refusal: Status | undefined;
    try {
      const answer = await route.answer({
        metered,
        host,
        given,
        headers: head.headers,
        body,
        exchange,
        turns,
        login,
        writeOptions: repeatable === undefined ? noOptions : writeOptionsOf(repeatable, head, body),
        get client() {
          client ??= host.clientOf({ login, readsStale: given.stale === true }, exchange);
          return client;
        },
      });
      const response =
        route.kind === undefined || services === undefined
          ? answer
          : withCountedBody(answer, metered, services);
      const headers = { ...response.headers, ...ageHeaderOf(ageMs?.()), ...this.#clusterHeaders };
      return { status: response.status, headers, body: response.body };
    } catch (error) {
      // That a key is missing may be out of date, too.
      if (error instanceof HttpError) Object.assign(error.headers, ageHeaderOf(ageMs?.()));
      refusal = refusedStatusOf(error);
      // This member skipped the credentials because it lags: the leader already has authentication enabled.
      if (
        refusal === "ErrUnauthenticated" &&
        services &&
        login === undefined &&
        hasCredentials(head, exchange)
      )
        throw usersUnknown();
      throw error;
    } finally {
      if (route.kind !== undefined) services?.requestEnded(route.kind, metered, refusal);
      // An ordinary request frees its concurrency slot before the response is sent, so that slow readers cannot hold all
      // slots. Other work, such as a watch, keeps its slot until its response ends.
      if (route.counts === undefined) release();
      else exchange.defer(release);
    }
  }

  #bodyBytesMaxOf({ isPublic, body }: Route): number {
    if (isPublic) return publicBodyBytesMax;
    if (body === "application/octet-stream") return this.#host.limits.valueBytes;
    return body === "Transaction" ? transactionBytesMax : jsonBytesMax;
  }

  #checkCluster({ cluster }: GivenParameters): void {
    const own = cluster && this.#host.clusterId;
    if (own === cluster) return;
    if (own === undefined)
      throw new HttpError(
        503,
        "ErrWrongLeader",
        "This server belongs to no cluster now; use another member",
        "not-done",
      );
    const text = `This is cluster ${own}, not ${cluster}; check the addresses, or ${restartAdvice}`;
    throw new HttpError(421, "WrongCluster", text);
  }

  #checkKey({ key }: GivenParameters): void {
    const { keyBytes } = this.#host.limits;
    if (key !== undefined && key.length > keyBytes)
      throw new HttpError(
        413,
        "ErrTooLarge",
        `Cannot use a key of ${key.length} bytes: the limit is ${keyBytes}`,
      );
  }
}

function ageHeaderOf(ageMs: number | undefined): HeaderFields | undefined {
  return ageMs === undefined ? undefined : { "Kvraft-Age-Ms": `${Math.ceil(ageMs)}` };
}
