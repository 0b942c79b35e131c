import { readFileSync } from "node:fs";
import { Client, connectivityState, credentials, Metadata, status } from "@grpc/grpc-js";
import { decode } from "../../../src/etcd-format/wire/decode.ts";
import { encode } from "../../../src/etcd-format/wire/encode.ts";

/** An etcd client cannot tell whether a request that has ended with one of these codes took effect. */
export const unknownCodes = [status.UNAVAILABLE, status.DEADLINE_EXCEEDED, status.CANCELLED];
const channelOptions = {
  "grpc.use_local_subchannel_pool": 1,
  "grpc.enable_http_proxy": 0,
  "grpc.enable_retries": 0,
  // The many updates of a small window would wake a server that has stopped sending.
  "grpc-node.flow_control_window": 256 * 1024,
  "grpc.max_receive_message_length": -1,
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
  readonly #clients = new Map<string, Client>();
  readonly #addresses: () => string[];
  readonly #dial: (address: string) => Client;
  readonly #closing = new AbortController();
  readonly closed = this.#closing.signal;
  readonly #timeoutMs: number;
  #turn: number;

  /** With `token`, the client logs in with that, and not with the certificate of `tls`. */
  constructor(addresses, tls, timeoutMs, first, token?: string) {
    const security = credentialsOf(tls, token);
    const name = token === undefined ? "root" : "localhost";
    const options =
      tls === undefined ? channelOptions : { ...channelOptions, "grpc.ssl_target_name_override": name };
    this.#addresses = addresses;
    this.#dial = (address) => new Client(address, security, options);
    this.#timeoutMs = timeoutMs;
    this.#turn = first;
  }

  /** The connection for the next request, if there is any. */
  get member(): Client | undefined {
    if (this.closed.aborted) return undefined;
    for (const address of this.#addresses())
      if (!this.#clients.has(address)) this.#clients.set(address, this.#dial(address));
    const ready = [...this.#clients.values()].filter(
      (client) => client.getChannel().getConnectivityState(true) === connectivityState.READY,
    );
    return ready[this.#turn % ready.length];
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
    this.#closing.abort();
    for (const client of this.#clients.values()) client.close();
  }

  #call(method, request) {
    const { member } = this;
    if (member === undefined) return Promise.reject(new EtcdCallError("not-done", "no member is connected"));
    const turn = this.#turn;
    return callMember(member, method, request, this.#timeoutMs).catch((error) => {
      this.#turn = turn + 1;
      throw error;
    });
  }
}

function credentialsOf(tls, token: string | undefined) {
  if (tls === undefined) return credentials.createInsecure();
  if (token === undefined)
    return credentials.createSsl(...[tls.ca, tls.key, tls.cert].map((path) => readFileSync(path)));
  return credentials.combineChannelCredentials(
    credentials.createSsl(readFileSync(tls.ca)),
    credentials.createFromMetadataGenerator((_, done) => done(null, Metadata.fromHttp2Headers({ token }))),
  );
}

export function callMember(member: Client, method, request, timeoutMs: number) {
  return new Promise((resolve, reject) =>
    member.makeUnaryRequest(
      `/etcdserverpb.KV/${method}`,
      (draft) => Buffer.from(encode(`${method}Request`, draft)),
      (bytes) => decode(`${method}Response`, bytes),
      request,
      { deadline: Date.now() + timeoutMs },
      (error, response) => {
        if (error === null) return resolve(response);
        reject(new EtcdCallError(unknownCodes.includes(error.code) ? "unknown" : "refused", error.message));
      },
    ),
  );
}
