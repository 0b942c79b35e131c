/** Clients of the etcd port for tests. */

import { readFileSync } from "node:fs";
import { Client, credentials, Metadata } from "@grpc/grpc-js";
import { Etcd3 } from "etcd3";
import { decode } from "../../../src/etcd-format/wire/decode.ts";
import { encode } from "../../../src/etcd-format/wire/encode.ts";
import { methodsByPath } from "../../../src/protocols/etcd/methods.ts";
import { until } from "../../support/wait.ts";

/** Each client has a connection of its own. */
const direct = { "grpc.use_local_subchannel_pool": 1, "grpc.enable_http_proxy": 0 };

/** Returns a client of the npm package `etcd3` for one member. */
export function etcd3Of(cluster, index = 0, options = {}) {
  const client = new Etcd3({ hosts: cluster.etcdUrls[index], grpcOptions: direct, ...options });
  return Object.assign(client, { [Symbol.dispose]: () => client.close() });
}

const same = (bytes) => bytes;

/** A gRPC client whose messages are any bytes. */
export class BytesClient {
  readonly #client: Client;

  constructor(address) {
    this.#client = new Client(address, credentials.createInsecure(), direct);
  }

  /** Sends the messages, and resolves with the status. A call that is open after `timeoutMs` is cancelled. */
  call(path, messages, timeoutMs = 60_000) {
    const call = this.#client.makeBidiStreamRequest(path, same, same, { deadline: Date.now() + timeoutMs });
    call.on("error", () => {}).resume();
    for (const message of messages) call.write(Buffer.from(message));
    call.end();
    return new Promise((resolve) => call.on("status", ({ code, details }) => resolve({ code, details })));
  }

  [Symbol.dispose]() {
    this.#client.close();
  }
}

export const pathOf = (name) => methodsByPath.keys().find((path) => path.endsWith(`/${name}`));
export const prefix = (text) => ({ key: `${text}/`, rangeEnd: `${text}0` });
export const textOf = (bytes) => Buffer.from(bytes).toString();

/** A gRPC client of one member, without retries. Methods go by their last name, and bytes may be given as text. */
export class GrpcClient {
  /** The metadata of later calls. */
  headers = {};
  readonly #client: Client;

  /** `tls` has the files of a client certificate. */
  constructor(address, { tls = undefined, ...options } = {}) {
    const usual = {
      "grpc.max_receive_message_length": -1,
      "grpc.initial_reconnect_backoff_ms": 50,
      "grpc.max_reconnect_backoff_ms": 100,
    };
    const files = tls && [tls.ca, tls.key, tls.cert].map((path) => readFileSync(path));
    const security = tls ? credentials.createSsl(...files) : credentials.createInsecure();
    // TLS names no server by its IP address.
    const target = tls ? address.replace("127.0.0.1", "localhost") : address;
    this.#client = new Client(target, security, { ...direct, ...usual, ...options });
  }

  /** Begins a call. `status` is set when it has ended. */
  open(name, ...requests) {
    const { input, output } = methodsByPath.get(pathOf(name));
    const metadata = new Metadata({ waitForReady: true });
    for (const entry of Object.entries(this.headers)) metadata.set(...entry);
    const stream = this.#client.makeBidiStreamRequest(
      pathOf(name),
      (draft) => Buffer.from(encode(input, draft)),
      (bytes) => decode(output, bytes),
      metadata,
    );
    const call = {
      stream,
      responses: [],
      status: undefined,
      events: () => call.responses.flatMap(({ events }) => events),
      until: (what, holds) => until(what, holds, 60_000, () => JSON.stringify(call.status)),
      response: (index) => call.until(`response ${index} of ${name}`, () => call.responses[index]),
      ended: new Promise((resolve) => stream.on("status", resolve)).then(({ code, details }) => {
        call.status = { code, details };
        return call.status;
      }),
    };
    stream.on("error", () => {}).on("data", (response) => call.responses.push(response));
    for (const request of requests) stream.write(request);
    return call;
  }

  async call(name, request = {}) {
    const call = this.open(name, request);
    call.stream.end();
    const { code, details } = await call.ended;
    if (code !== 0) throw Object.assign(new Error(details), { code });
    return call.response(0);
  }

  async watch(createRequest) {
    const call = this.open("Watch", { createRequest });
    await call.response(0);
    return call;
  }

  async logIn(name) {
    this.headers = { token: (await this.call("Authenticate", { name, password: `pw-${name}` })).token };
  }

  /** Turns users on, and logs in as root. The other users may use the keys below `app/`. */
  async enableUsers(...names) {
    await this.call("RoleAdd", { name: "app" });
    await this.call("RoleGrantPermission", { name: "app", perm: { permType: 2, ...prefix("app") } });
    for (const name of ["root", ...names]) {
      await this.call("UserAdd", { name, password: `pw-${name}` });
      await this.call("UserGrantRole", { user: name, role: name === "root" ? "root" : "app" });
    }
    await this.call("AuthEnable");
    await this.logIn("root");
  }

  [Symbol.dispose]() {
    this.#client.close();
  }
}

/** Resolves with the text of a call's error. */
export const failureOf = (call) =>
  call.then(
    () => "no error",
    ({ message }) => message,
  );
