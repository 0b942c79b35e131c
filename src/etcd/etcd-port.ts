import type { Exchange } from "../port/exchange.ts";
import { HttpListener } from "../port/http-listener.ts";
import type { RequestHead } from "../port/request-head.ts";
import type { SocketStream } from "../port/socket-stream.ts";
import { TurnBudget } from "../port/turn-budget.ts";
import { Calls } from "./calls.ts";
import type { EtcdHost } from "./etcd-host.ts";
import { answerPlain, type PlainRequest } from "./plain-routes.ts";
import { Http2Connection } from "./wire/http2-connection.ts";

/** The port on which a server speaks etcd's API. The constructor throws the same errors as `Net.listen`. */
export class EtcdPort {
  readonly #calls: Calls;
  readonly #listener: HttpListener;
  readonly #turns: TurnBudget;
  readonly #connections = new Set<Http2Connection>();

  constructor(host: EtcdHost) {
    const { env, settings, tls, limits, gateway, monitor, log } = host;
    const calls = new Calls(host);
    this.#calls = calls;
    this.#turns = new TurnBudget(env.clock);
    this.#listener = new HttpListener({
      env,
      address: settings.listen,
      tls,
      turns: this.#turns,
      connectionsMax: gateway.connectionsMaxOf("etcd"),
      bytesMax: limits.clientBytes,
      answer: (head, exchange) => answerPlain(calls, plainRequestOf(head, exchange)),
      answered: () => {},
      serveHttp2: (stream) => this.#serve(stream),
      log,
    });
    monitor.portOpened("etcd", this.#listener);
  }

  get port(): number {
    return this.#listener.port;
  }

  async close(): Promise<void> {
    this.#calls.stop();
    for (const connection of this.#connections) connection.goAway();
    await this.#listener.close();
  }

  async #serve(stream: SocketStream): Promise<void> {
    const connection = new Http2Connection(this.#calls, stream);
    this.#connections.add(connection);
    await connection.run(this.#turns).finally(() => this.#connections.delete(connection));
  }
}

function plainRequestOf({ method, path, query, headers }: RequestHead, exchange: Exchange): PlainRequest {
  let heldBytes = 0;
  return {
    method,
    path,
    query,
    client: exchange.socket,
    signal: exchange.signal,
    header: (name) => headers.get(name),
    readBody: (bytesMax) => exchange.readBody(bytesMax),
    hold: (bytes) => {
      heldBytes += bytes;
      exchange.count(heldBytes);
    },
  };
}
