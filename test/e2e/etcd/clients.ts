/** Clients of the etcd port for tests. */
import { Client, credentials } from "@grpc/grpc-js";
import { Etcd3 } from "etcd3";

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
