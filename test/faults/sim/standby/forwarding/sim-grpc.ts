/** `env.grpc` on the simulated network, and its other end. A message is a numbered line of JSON, so a loss breaks the connection. */
import type { GrpcDialer } from "../../../../../src/env/net/grpc.ts";

class Lines {
  readonly #socket;
  #output = Buffer.alloc(0);
  #input = "";
  #sent = 0;
  #received = 0;
  readonly handler;

  constructor(socket, received: (message) => void, closed: () => void) {
    this.#socket = socket;
    const broken = () => {
      socket.terminate();
      closed();
    };
    const data = (bytes) => {
      const lines = (this.#input + Buffer.from(bytes).toString()).split("\n");
      this.#input = lines.pop();
      for (const line of lines) {
        const json = line.slice(line.indexOf(" ") + 1);
        if (line !== `${Bun.hash(json, this.#received++)} ${json}`) return broken();
        received(JSON.parse(json));
      }
    };
    this.handler = { data, drain: () => this.#flush(), ended: broken, closed };
  }

  send(message): void {
    const json = JSON.stringify(message);
    this.#output = Buffer.concat([this.#output, Buffer.from(`${Bun.hash(json, this.#sent++)} ${json}\n`)]);
    this.#flush();
  }

  close(): void {
    this.#socket.terminate();
  }

  #flush(): void {
    this.#output = this.#output.subarray(Math.max(0, this.#socket.write(this.#output)));
  }
}

export function simGrpc({ clock, net }): GrpcDialer {
  return {
    connect({ host, port }, _tls, lost) {
      const calls = new Map();
      let [lines, isClosed, ids] = [undefined, false, 0];
      const end = (id, how) => {
        const call = calls.get(id);
        calls.delete(id);
        call?.handler.ended(how);
      };
      const endLater = (id) => {
        const kind = calls.get(id).isSent ? "broken" : "unsent";
        clock.soon(() => end(id, { kind, text: "the connection has ended" }));
      };
      const close = () => {
        isClosed = true;
        lines?.close();
        for (const id of calls.keys()) endLater(id);
      };
      const closed = () => {
        if (!isClosed) clock.soon(lost);
        close();
      };
      const sendAll = () => {
        for (const call of calls.values())
          if (!call.isSent && !isClosed && lines !== undefined) {
            call.isSent = true;
            lines.send(call.request);
          }
      };
      const received = ({ id, bytes, code, text }) => {
        if (bytes === undefined) return end(id, { kind: "status", code, text });
        if (!calls.has(id)) return;
        calls.get(id).exchange.receivedBytes += bytes.length;
        calls.get(id).handler.message(Buffer.from(bytes, "base64"));
      };
      const opened = (socket) => {
        lines = new Lines(socket, received, closed);
        clock.soon(() => (isClosed ? lines.close() : sendAll()));
        return lines.handler;
      };
      net.connect(host, port, opened, closed);
      const call = (path, _metadata, request, handler) => {
        const id = ids++;
        const exchange = { receivedBytes: 0, pause() {}, resume() {}, cancel: () => void calls.delete(id) };
        const [method, bytes] = [path.split("/").at(-1), Buffer.from(request).toString("base64")];
        calls.set(id, { handler, exchange, request: { id, method, bytes } });
        if (isClosed) endLater(id);
        sendAll();
        return exchange;
      };
      return { call, close };
    },
  };
}

export interface Responder {
  readonly isOpen: boolean;
  send(bytes: Uint8Array): void;
  end(code: number, text: string): void;
}

export function serveGrpc(
  net,
  { host, port },
  serve: (method: string, bytes: Buffer, to: Responder) => void,
) {
  net.listen(host, port, (socket) => {
    let isOpen = true;
    const received = ({ id, method, bytes }) =>
      serve(method, Buffer.from(bytes, "base64"), {
        get isOpen() {
          return isOpen;
        },
        send: (response) => isOpen && lines.send({ id, bytes: Buffer.from(response).toString("base64") }),
        end: (code, text) => isOpen && lines.send({ id, code, text }),
      });
    const lines = new Lines(socket, received, () => (isOpen = false));
    return lines.handler;
  });
}
