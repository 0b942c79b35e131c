import { readFileSync } from "node:fs";
import { Client, connectivityState, credentials, status } from "@grpc/grpc-js";
import { decode } from "../../../src/etcd/wire/decode.ts";
import { encode } from "../../../src/etcd/wire/encode.ts";

/** An etcd client cannot tell whether a request that has ended with one of these codes took effect. */
const unknownCodes = [status.UNAVAILABLE, status.DEADLINE_EXCEEDED, status.CANCELLED];
const channelOptions = {
  "grpc.use_local_subchannel_pool": 1,
  "grpc.enable_http_proxy": 0,
  "grpc.enable_retries": 0,
  "grpc.initial_reconnect_backoff_ms": 100,
  "grpc.max_reconnect_backoff_ms": 500,
};

export class EtcdCallError extends Error {
  constructor(
    readonly outcome: "unknown" | "not-done" | "refused",
    message: string,
  ) {
    super(message);
  }
}

/** Puts, gets and deletes through the etcd port. It stays with one member, leader or not, until a request fails. */
export class EtcdClient {
  readonly #clients: Client[];
  readonly #timeoutMs: number;
  #turn: number;

  constructor(addresses, tls, timeoutMs, first) {
    const security =
      tls === undefined
        ? credentials.createInsecure()
        : credentials.createSsl(...[tls.ca, tls.key, tls.cert].map((path) => readFileSync(path)));
    const options =
      tls === undefined ? channelOptions : { ...channelOptions, "grpc.ssl_target_name_override": "root" };
    this.#clients = addresses.map((address) => new Client(address, security, options));
    this.#timeoutMs = timeoutMs;
    this.#turn = first;
  }

  async get(key) {
    const { kvs } = await this.#call("Range", { key: Buffer.from(key) });
    return kvs[0] && Buffer.from(kvs[0].value).toString();
  }

  async put(key, value) {
    await this.#call("Put", { key: Buffer.from(key), value: Buffer.from(value) });
  }

  async delete(key) {
    return (await this.#call("DeleteRange", { key: Buffer.from(key) })).deleted > 0n;
  }

  async close() {
    for (const client of this.#clients) client.close();
  }

  #call(method, request) {
    const ready = this.#clients.filter(
      (client) => client.getChannel().getConnectivityState(true) === connectivityState.READY,
    );
    if (ready.length === 0) return Promise.reject(new EtcdCallError("not-done", "no member is connected"));
    const turn = this.#turn;
    return new Promise((resolve, reject) =>
      ready[turn % ready.length].makeUnaryRequest(
        `/etcdserverpb.KV/${method}`,
        (draft) => Buffer.from(encode(`${method}Request`, draft)),
        (bytes) => decode(`${method}Response`, bytes),
        request,
        { deadline: Date.now() + this.#timeoutMs },
        (error, response) => {
          if (error === null) return resolve(response);
          this.#turn = turn + 1;
          reject(new EtcdCallError(unknownCodes.includes(error.code) ? "unknown" : "refused", error.message));
        },
      ),
    );
  }
}
