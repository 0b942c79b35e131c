import { placeOf } from "../../address/address.ts";
import type { ListenUrl } from "../../address/listen-url.ts";
import type { Clock } from "../../env/clock.ts";
import { problemOfTrust, type ReloadableTls } from "../../env/crypto/tls.ts";
import type { Env } from "../../env/env.ts";
import type { Acceptor, Socket, SocketHandler } from "../../env/net/net.ts";
import { Scope } from "../../env/tasks/scope.ts";
import { withTimeout } from "../../env/tasks/waits.ts";
import { Account, type Ledger } from "../../rpc/memory/ledger.ts";
import type { BudgetedPort, PortShare } from "../../rpc/port-share.ts";
import { RateLimitedLog } from "../../rpc/rate-limited-log.ts";
import { collections } from "../../rpc/wire-limits.ts";
import { ConnectionTable, type ConnectionUse } from "./connection-table.ts";
import type { Exchange } from "./exchange.ts";
import { HttpError } from "./http-error.ts";
import { idleMsMax, receiveMsMax, stopMsMax, sweepEveryMs } from "./http-limits.ts";
import { Http1Exchange } from "./http1-exchange.ts";
import type { IterationBudget } from "./iteration-budget.ts";
import type { HttpRequestHead } from "./request-head.ts";
import type { HttpResponse } from "./response.ts";
import { ClientGone, SocketStream, type StreamOwner } from "./socket-stream.ts";

/** Reads a request, and returns its response, also for an error. Rejects only with ClientGone. */
export type Responder = (exchange: Exchange) => Promise<HttpResponse>;

export interface HttpListenerOptions {
  readonly env: Pick<Env, "clock" | "net" | "collect">;
  /** An address without a scheme uses `tls`, if there is one. One that is listed with both schemes takes both. */
  readonly urls: readonly ListenUrl[];
  /** Further URLs, which speak only HTTP/1.1. */
  readonly httpOnlyUrls?: readonly ListenUrl[] | undefined;
  readonly tls: ReloadableTls | undefined;
  readonly turns: IterationBudget;
  readonly share: PortShare;
  /** The memory limit, in bytes, for the requests and responses of all connections together. */
  readonly bytesMax: number;
  /** Counts that memory with that of the server's other ports. */
  readonly ledger?: Ledger;
  readonly answer: (head: HttpRequestHead, exchange: Exchange) => Promise<HttpResponse>;
  /** Called with the HTTP status of every response, including responses to malformed requests. */
  readonly answered: (status: number) => void;
  /**
   * Serves a connection that chooses HTTP/2, by ALPN or by its preface. If this is absent, the port speaks only HTTP/1.1. If
   * `refusal` is given, the function must only send that error. `responseOf` answers the requests that are not gRPC.
   */
  readonly serveHttp2?: (
    stream: SocketStream,
    refusal: HttpError | undefined,
    responseOf: Responder,
  ) => Promise<void>;
  /** Takes a connection of kvraft's own protocol. With `problem`, it must refuse it. */
  readonly acceptNative?: ((socket: Socket, problem?: string) => SocketHandler) | undefined;
  /** The protocols to offer in a TLS handshake, the preferred one first. */
  readonly protocols?: () => readonly string[];
  readonly log: (level: "error" | "warn", line: string) => void;
}

type OtherProtocols = Pick<HttpListenerOptions, "serveHttp2" | "acceptNative" | "protocols">;

const http2Start = "PRI ";

/**
 * Serves HTTP/1.1 on a port. Each connection runs one request at a time. The constructor throws the same errors as
 * `Net.listen`.
 */
export class HttpListener implements StreamOwner, BudgetedPort {
  readonly clock: Clock;
  readonly account: Account;
  limitHits = 0;
  readonly #options: HttpListenerOptions;
  readonly #acceptors: Acceptor[] = [];
  readonly #needsTls = new WeakSet<Socket>();
  /** The clients whose certificate has failed, and who learn the cause in the answer to a request. */
  readonly #rejected = new WeakMap<Socket, string>();
  readonly #singleUse = new WeakSet<Socket>();
  readonly #streams: ConnectionTable<SocketStream>;
  /** The connections that wait for their next request. */
  readonly #idle = new Set<SocketStream>();
  readonly #warnings: RateLimitedLog;
  readonly #bugs: RateLimitedLog;
  /**
   * How many more garbage collections to force. While it is above 0, each call of `#closeOverdue` forces one. It is reset to
   * `collections` whenever the connections have released a lot of memory.
   */
  #collections = 0;
  #isClosing = false;
  readonly #allGone = Promise.withResolvers<void>();
  readonly #scope: Scope;

  constructor(options: HttpListenerOptions) {
    const { env, bytesMax, share, log } = options;
    this.#streams = new ConnectionTable(() => share.max(), bytesMax);
    this.#options = options;
    this.clock = env.clock;
    const collect = (): void => {
      this.#collections = collections;
    };
    this.account = new Account("HTTP connections", bytesMax, collect, options.ledger);
    this.#warnings = new RateLimitedLog(env.clock, (line) => log("warn", line));
    this.#bugs = new RateLimitedLog(env.clock, (line) => log("error", line));
    try {
      this.#listen(options.urls, options);
      this.#listen(options.httpOnlyUrls ?? [], {});
    } catch (error) {
      this.stopAccepting();
      throw error;
    }
    share.join?.(this);
    options.tls?.onChange(() => this.#closeUntrusted());
    this.#scope = new Scope(env.clock);
    this.#scope.every(sweepEveryMs, () => this.#closeOverdue());
  }

  get port(): number {
    return this.#acceptors[0]!.port;
  }

  get connectionCount(): number {
    return this.#streams.size;
  }

  get neededCount(): number {
    return this.#streams.neededCount;
  }

  makeRoom(): void {
    const { spare, size } = this.#streams;
    if (spare === undefined) return;
    this.limitHits++;
    spare.terminate();
    const problem = `it has no open call, and ${size - 1} connections are open, which is the most`;
    this.#warnings.tell(
      `Closed the HTTP connection from ${spare.socket.remote}: ${problem}`,
      "no room for a connection",
    );
  }

  use(stream: SocketStream, use: ConnectionUse): string | undefined {
    const problem = this.#streams.use(stream, use);
    if (problem === undefined) return undefined;
    this.limitHits++;
    this.#warnings.tell(`Refused a call from ${stream.socket.remote}: ${problem}`, "no room for a call");
    return problem;
  }

  rest(stream: SocketStream): void {
    this.#streams.rest(stream);
  }

  /**
   * Serves a socket that another listener has accepted, after its TLS handshake. With `problem`, refuses its requests. With
   * `isSingleUse`, a connection of HTTP/1.1 ends after its first response.
   */
  adopt(socket: Socket, problem: string | undefined, isSingleUse: boolean): SocketHandler {
    if (isSingleUse) this.#singleUse.add(socket);
    if (this.#options.tls !== undefined) this.#needsTls.add(socket);
    if (problem !== undefined) this.#rejected.set(socket, problem);
    const stream = this.#accept(socket, undefined, this.#options);
    if (this.#isClosing) stream.terminate();
    return stream;
  }

  /** Each connection of HTTP/1.1 ends after its present request. */
  stopAccepting(): void {
    if (!this.#isClosing) for (const acceptor of this.#acceptors) acceptor.close();
    this.#isClosing = true;
    for (const stream of this.#idle) stream.ended();
  }

  /** Open connections get `stopMsMax` to finish their responses, and are then terminated. Resolves when none is open. */
  async close(): Promise<void> {
    this.stopAccepting();
    this.#scope.close();
    if (this.#streams.size === 0) return;
    await withTimeout(this.clock, stopMsMax, this.#allGone.promise);
    for (const stream of this.#streams) stream.terminate();
  }

  gone(stream: SocketStream, problem: string | undefined): void {
    this.#streams.delete(stream);
    if (this.#streams.size === 0 && this.#scope.isClosed) this.#allGone.resolve();
    if (problem !== undefined)
      this.#warnings.tell(`Closed the HTTP connection from ${stream.socket.remote}: ${problem}`, problem);
  }

  #listen(urls: readonly ListenUrl[], others: OtherProtocols): void {
    const { env, tls } = this.#options;
    const isTls = (url: ListenUrl): boolean => url.isTls ?? tls !== undefined;
    for (const same of Map.groupBy(urls, (url) => ("path" in url ? `/${url.path}` : placeOf(url))).values()) {
      const accept = (socket: Socket): SocketStream => {
        if (same.every(isTls)) this.#needsTls.add(socket);
        return this.#accept(socket, same.some(isTls) ? tls : undefined, others);
      };
      const url = same[0]!;
      this.#acceptors.push(
        "path" in url ? env.net.listenOnPath!(url.path, accept) : env.net.listen(url.host, url.port, accept),
      );
    }
  }

  #accept(socket: Socket, tls: ReloadableTls | undefined, others: OtherProtocols): SocketStream {
    const stream = new SocketStream(socket, this);
    this.#streams.add(stream);
    if (tls !== undefined)
      socket.acceptTls?.(
        tls.context,
        (problem) => {
          if (socket.protocol !== "h2") return stream.refuse(this.#refusal(socket, 403, problem));
          this.#rejected.set(socket, problem);
          socket.hearRejected?.();
        },
        others.protocols?.(),
      );
    // A reset could take the last response from the client, and many clients report it as a failure.
    this.#serve(stream, others)
      .catch((error: unknown) => error instanceof ClientGone || this.#logBug(error))
      .then(() => stream.finish())
      .catch(() => stream.terminate());
    const { share } = this.#options;
    if (this.#streams.size > share.max()) this.makeRoom();
    share.accepted?.();
    return stream;
  }

  async #serve(stream: SocketStream, { serveHttp2, acceptNative }: OtherProtocols): Promise<void> {
    if (serveHttp2 !== undefined && (await this.#isHttp2(stream)))
      return serveHttp2(stream, this.#refusalOf(stream.socket), (exchange) => this.#responseOf(exchange));
    // A hello begins with its length, in four bytes of which the upper two are 0. No request of HTTP has such bytes.
    if (acceptNative !== undefined && stream.input.view[2] === 0 && stream.input.view[3] === 0) {
      const problem =
        "this port uses TLS, and the client does not; give the client --cacert or the setting tls";
      return stream.handOver((socket) => acceptNative(socket, this.#lacksTls(socket) ? problem : undefined));
    }
    while (await this.#exchange(stream)) {
      if (stream.input.length > 0) continue;
      this.#idle.add(stream);
      try {
        await stream.more(this.clock.monotonicMs() + idleMsMax);
      } finally {
        this.#idle.delete(stream);
      }
    }
  }

  async #isHttp2(stream: SocketStream): Promise<boolean> {
    const { input, socket } = stream;
    const deadlineMs = this.clock.monotonicMs() + receiveMsMax;
    try {
      while (input.length < http2Start.length) await stream.more(deadlineMs);
    } catch (error) {
      if (error instanceof HttpError) return false;
      throw error;
    }
    return socket.protocol === "h2" || input.view.toString("latin1", 0, http2Start.length) === http2Start;
  }

  /** Answers one request. Returns whether another one may follow. */
  async #exchange(stream: SocketStream): Promise<boolean> {
    using exchange = new Http1Exchange(
      stream,
      this.clock,
      this.#options.turns,
      this.#singleUse.has(stream.socket),
    );
    await exchange.respond(await this.#responseOf(exchange));
    return !exchange.isLast && !this.#isClosing;
  }

  async #responseOf(exchange: Exchange): Promise<HttpResponse> {
    let response: HttpResponse;
    try {
      const head = await exchange.readHead();
      const refusal = this.#refusalOf(exchange.socket);
      if (refusal !== undefined) throw refusal;
      response = await this.#options.answer(head, exchange);
    } catch (error) {
      if (error instanceof ClientGone) throw error;
      response = (error instanceof HttpError ? error : this.#bugOf(error)).response;
    }
    this.#options.answered(response.status);
    return response;
  }

  /** Logs a bug, and keeps the server running. This is safe because the HTTP layer holds no replicated state. */
  #bugOf(error: unknown): HttpError {
    this.#logBug(error);
    return new HttpError(500, "Bug", "kvraft has a bug; the log of the server has the details", "unknown");
  }

  /** Also checks the certificate again: the CAs or revocation lists may have been reloaded during the handshake. */
  #refusalOf(socket: Socket): HttpError | undefined {
    const problem = this.#rejected.get(socket) ?? this.#problemOfTrust(socket);
    if (problem !== undefined) return this.#refusal(socket, 403, problem);
    if (!this.#lacksTls(socket)) return undefined;
    return this.#refusal(
      socket,
      400,
      "this port uses TLS, and the client does not; begin the URL with https://",
    );
  }

  #refusal({ remote }: Socket, status: number, problem: string): HttpError {
    this.#warnings.tell(`Refused the HTTP connection from ${remote}: ${problem}`, problem);
    return new HttpError(status, "Tls", `Cannot accept the connection: ${problem}`);
  }

  #lacksTls(socket: Socket): boolean {
    return this.#needsTls.has(socket) && socket.isEncrypted !== true;
  }

  #problemOfTrust({ isEncrypted, certificate }: Socket): string | undefined {
    return isEncrypted ? problemOfTrust(this.#options.tls, certificate) : undefined;
  }

  #closeUntrusted(): void {
    for (const stream of this.#streams) {
      const text = this.#problemOfTrust(stream.socket);
      if (text !== undefined) stream.terminate({ text });
    }
  }

  #logBug(error: unknown): void {
    this.#bugs.tell(`Cannot answer an HTTP request: ${error instanceof Error ? error.stack : error}`);
  }

  #closeOverdue(): void {
    const nowMs = this.clock.monotonicMs();
    for (const stream of this.#streams) {
      stream.onSweep?.(nowMs);
      if (stream.deadlineMs > nowMs) continue;
      if (this.#idle.has(stream)) stream.ended();
      else stream.terminate();
    }
    for (const log of [this.#warnings, this.#bugs]) log.check();
    if (this.#collections-- > 0) this.#options.env.collect?.();
  }
}
