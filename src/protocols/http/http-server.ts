import type { HttpSettings } from "../../config/config.ts";
import type { PortHost } from "../../service/port-host.ts";
import { HttpListener } from "../http1/http-listener.ts";
import { IterationBudget } from "../http1/iteration-budget.ts";
import { HttpApi } from "./http-api.ts";
import { ServerHost } from "./server-host.ts";

/** The port of the setting `http`. */
export class HttpServer {
  readonly #listener: HttpListener;
  readonly #api: HttpApi;

  /** Listens on the port. Throws a KvraftError when this is not possible. */
  constructor(host: PortHost<HttpSettings>) {
    const { env, settings, limits, log, tls } = host;
    const turns = new IterationBudget(env.clock);
    this.#listener = new HttpListener({
      env,
      log,
      tls,
      urls: [settings.listen],
      turns,
      share: host.services.shareOf("http"),
      answered: (status) => host.monitor.portAnswered("http", status),
      bytesMax: limits.clientBytes,
      ledger: host.services.ledger,
      answer: (head, exchange) => this.#api.answer(head, exchange),
    });
    host.monitor.portOpened("http", this.#listener);
    this.#api = new HttpApi(new ServerHost(host, "http"), turns);
  }

  get port(): number {
    return this.#listener.port;
  }

  /** Resolves when the port and all its connections are closed. */
  close(): Promise<void> {
    this.#api.close();
    return this.#listener.close();
  }
}
