import type { ListenUrl } from "../../address/listen-url.ts";
import { pollUntil } from "../../env/tasks/waits.ts";
import type { EtcdHost } from "../../service/port-host.ts";
import type { Exchange } from "../http1/exchange.ts";
import type { HttpError } from "../http1/http-error.ts";
import { HttpListener, type Responder } from "../http1/http-listener.ts";
import type { HttpRequestHead } from "../http1/request-head.ts";
import type { HttpResponse } from "../http1/response.ts";
import type { SocketStream } from "../http1/socket-stream.ts";
import { Calls } from "./calls.ts";
import { holdUnlessPlain } from "./transport/held-connection.ts";
import { Http2Connection } from "./transport/http2-connection.ts";
import type { PlainRequest } from "./transport/plain-request.ts";
import { answerPlain } from "./transport/plain-routes.ts";
import { RefusedConnections } from "./transport/refused-connections.ts";

/** At a stop, the calls under way get this many ms. */
const drainMsMax = 2_000;
/** A client without calls gets this many ms to confirm that it sends no more. */
const goAwayMsMax = 200;
const drainCheckMs = 5;

/**
 * etcd's API of a server: on the port of `etcd.listen`, if there is one, and for the connections that the main port hands
 * over. The constructor throws the same errors as `Net.listen`.
 */
export class EtcdPort {
  readonly #calls: Calls;
  readonly #listener: HttpListener | undefined;
  readonly #refused: RefusedConnections;
  readonly #connections = new Set<Http2Connection>();

  constructor(host: EtcdHost) {
    const { env, settings, services, monitor } = host;
    // When the node is replaced, send GOAWAY before the calls fail, so that no client retries on the same connection.
    services.atChange(() => this.#goAway());
    const calls = new Calls(host);
    this.#calls = calls;
    calls.readiness.atRefusal(() => {
      this.#goAway();
      calls.endLongLived();
    });
    this.#refused = new RefusedConnections(env.clock);
    this.#listener = settings.listen?.length ? this.#listen(settings.listen) : undefined;
    calls.readiness.start();
    if (this.#listener !== undefined) monitor.portOpened("etcd", this.#listener);
  }

  #listen(urls: readonly ListenUrl[]): HttpListener {
    const calls = this.#calls;
    const { env, settings, tls, limits, services, log } = calls.host;
    return new HttpListener({
      env,
      urls,
      httpOnlyUrls: settings.httpListen,
      tls,
      turns: calls.turns,
      share: services.shareOf("etcd"),
      bytesMax: limits.clientBytes,
      ledger: services.ledger,
      answer: (head, exchange) => answerPlain(calls, plainRequestOf(head, exchange)),
      answered: () => {},
      serveHttp2: (stream, refusal, responseOf) => this.#serve(stream, refusal, responseOf),
      acceptNative: settings.nativeClients
        ? (socket, problem) => services.acceptRemote(socket, problem)
        : undefined,
      protocols: () => this.alpn,
      log,
    });
  }

  get readiness(): Calls["readiness"] {
    return this.#calls.readiness;
  }

  /**
   * The protocols of a TLS handshake, the preferred one first. A proxy offers both, and sends gRPC over the chosen one. But
   * until the member is ready, a probe that waits for the settings of HTTP/2 would hang.
   */
  get alpn(): readonly string[] {
    return this.readiness.isReady ? ["h2", "http/1.1"] : ["http/1.1", "h2"];
  }

  answerOnMainPort(head: HttpRequestHead, exchange: Exchange): Promise<HttpResponse> {
    this.#calls.mainPortClients.add(exchange.socket);
    return answerPlain(this.#calls, plainRequestOf(head, exchange));
  }

  serveOnMainPort(
    stream: SocketStream,
    refusal: HttpError | undefined,
    responseOf: Responder,
  ): Promise<void> {
    this.#calls.mainPortClients.add(stream.socket);
    return this.#serve(stream, refusal, responseOf);
  }

  /** Sends the clients to other members, and finishes their calls. The member must still be running. */
  async drain(): Promise<void> {
    const { clock } = this.#calls.host.env;
    const startMs = clock.monotonicMs();
    this.#listener?.stopAccepting();
    this.#goAway();
    this.#calls.stop();
    const isOpen = ({ hasShortStreams }: Http2Connection): boolean =>
      clock.monotonicMs() - startMs < goAwayMsMax || hasShortStreams;
    const isDrained = (): boolean => this.#calls.count === 0 && !this.#connections.values().some(isOpen);
    await pollUntil(clock, isDrained, drainCheckMs, drainMsMax);
  }

  async close(): Promise<void> {
    this.#calls.stop();
    for (const connection of this.#connections) connection.closeAfterExchanges();
    await this.#listener?.close();
  }

  #goAway(): void {
    for (const { session } of this.#connections) session.goAway();
  }

  async #serve(stream: SocketStream, refusal: HttpError | undefined, responseOf: Responder): Promise<void> {
    if (refusal !== undefined) return this.#refused.tell(stream, refusal);
    const { readiness, host } = this.#calls;
    const ready = readiness.wait(stream.signal);
    const isPlain = !readiness.isReady && (await holdUnlessPlain(stream, host.env.clock, ready));
    if (!isPlain && !(await ready)) return;
    const connection = new Http2Connection(this.#calls, stream, responseOf);
    this.#connections.add(connection);
    await connection.run(this.#calls.turns).finally(() => this.#connections.delete(connection));
  }
}

function plainRequestOf({ method, path, query, headers }: HttpRequestHead, exchange: Exchange): PlainRequest {
  return {
    method,
    path,
    query,
    client: exchange.socket,
    signal: exchange.signal,
    header: (name) => headers.get(name),
    readBody: (bytesMax) => exchange.readBody(bytesMax),
    use: (use) => exchange.use(use),
    reserveForCall: () => {
      // Release the body's memory reservation: from now on, the call accounts for the decoded request.
      exchange.memory.resize(0);
      return exchange.memory.reserve();
    },
  };
}
