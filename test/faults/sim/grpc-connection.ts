/** A client of gRPC on the simulated network. Its windows are small, it can stop reading, and it checks flow control. */

import { decode } from "../../../src/etcd-format/wire/decode.ts";
import { encode } from "../../../src/etcd-format/wire/encode.ts";
import { assert } from "../../../src/lib/assert.ts";
import { methodsByPath } from "../../../src/protocols/etcd/methods.ts";
import { defaultWindowBytes, frameFlag, frameType, settingId } from "../../../src/protocols/http2/frames.ts";
import { encodeHeaders, HpackDecoder } from "../../../src/protocols/http2/hpack.ts";

const cancel = 8;
const paths = new Map(
  [...methodsByPath.keys()]
    .filter((path) => path.startsWith("/etcdserverpb."))
    .map((path) => [path.split("/").at(-1), path]),
);

function u32(number: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(number);
  return bytes;
}

export class GrpcConnection {
  /** Whether new calls may begin. */
  isUsable = true;
  dataBytes = 0;
  readonly #clock;
  readonly #windowBytes: number;
  readonly #streams = new Map();
  readonly #hpack = new HpackDecoder();
  #socket;
  #input = Buffer.alloc(0);
  #output = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
  #nextId = 1;
  #unreadBytes = 0;
  #stalls = 0;
  #isClosed = false;

  constructor({ clock, net }, { host, port }, windowBytes: number) {
    this.#clock = clock;
    this.#windowBytes = windowBytes;
    this.#send(
      frameType.settings,
      0,
      0,
      Buffer.concat([Buffer.of(0, settingId.initialWindowSize), u32(windowBytes)]),
    );
    const close = () => this.close();
    const opened = (socket) => {
      this.#socket = socket;
      clock.soon(() => (this.#isClosed ? socket.terminate() : this.#flush()));
      return {
        data: (bytes) => this.#receive(bytes),
        drain: () => this.#flush(),
        ended: close,
        closed: close,
      };
    };
    net.connect(host, port, opened, close);
  }

  /** `ended` resolves with "ok", with "failed" if the server has certainly not begun the call, or with "unknown". */
  open(name: string, onResponse) {
    const { input, output } = methodsByPath.get(paths.get(name));
    const [id, { promise, resolve }] = [this.#nextId, Promise.withResolvers()];
    this.#nextId += 2;
    this.#streams.set(id, { output, onResponse, resolve, bytes: Buffer.alloc(0), unreadBytes: 0 });
    const headers = {
      ":method": "POST",
      ":scheme": "http",
      ":path": paths.get(name),
      "content-type": "application/grpc",
    };
    this.#send(frameType.headers, frameFlag.endHeaders, id, encodeHeaders(headers));
    return {
      ended: promise,
      send: (request, isLast = false) => {
        const message = encode(input, request);
        const payload = Buffer.concat([Buffer.of(0), u32(message.length), message]);
        if (this.#streams.has(id)) this.#send(frameType.data, isLast ? frameFlag.endStream : 0, id, payload);
      },
      cancel: () => {
        if (this.#streams.has(id)) this.#send(frameType.reset, 0, id, u32(cancel));
        this.#end(id, "unknown");
      },
    };
  }

  /** Gives the server no more room for so long. */
  stall(ms: number): void {
    this.#stalls++;
    this.#clock.after(ms, () => {
      this.#stalls--;
      this.#giveRoom();
    });
  }

  close(): void {
    if (this.#isClosed) return;
    [this.#isClosed, this.isUsable] = [true, false];
    this.#socket?.terminate();
    for (const id of this.#streams.keys()) this.#end(id, this.#socket === undefined ? "failed" : "unknown");
  }

  #send(type: number, flags: number, id: number, payload: Uint8Array): void {
    this.#output = Buffer.concat([
      this.#output,
      u32(payload.length * 256 + type),
      Buffer.of(flags),
      u32(id),
      payload,
    ]);
    this.#flush();
  }

  #flush(): void {
    if (this.#socket === undefined || this.#isClosed || this.#output.length === 0) return;
    this.#output = this.#output.subarray(Math.max(0, this.#socket.write(this.#output)));
  }

  #receive(bytes: Uint8Array): void {
    this.#input = Buffer.concat([this.#input, bytes]);
    while (!this.#isClosed && this.#input.length >= 9) {
      const [frame, length] = [this.#input, this.#input.readUIntBE(0, 3)];
      assert(
        length <= 16_384 && frame[3] <= frameType.continuation,
        "a client of etcd gets frames of HTTP/2",
      );
      if (frame.length < 9 + length) break;
      this.#input = frame.subarray(9 + length);
      this.#frame(frame[3], frame[4], frame.readUInt32BE(5), frame.subarray(9, 9 + length));
    }
    this.#giveRoom();
  }

  #frame(type: number, flags: number, id: number, payload: Buffer): void {
    const isAck = (flags & frameFlag.ack) !== 0;
    if (type === frameType.settings && !isAck) this.#send(type, frameFlag.ack, 0, Buffer.of());
    if (type === frameType.ping && !isAck) this.#send(type, frameFlag.ack, 0, payload);
    if (type === frameType.data) this.#data(this.#streams.get(id), payload);
    // gRPC repeats a refused call by itself, and one that GOAWAY excludes, also a write.
    if (type === frameType.reset) this.#end(id, payload.readUInt32BE() === 7 ? "failed" : "unknown");
    if (type === frameType.goAway) {
      assert(
        payload.readUInt32BE(4) === 0,
        `a correct client gets no error of HTTP/2: ${payload.subarray(8)}`,
      );
      this.isUsable = false;
      for (const each of this.#streams.keys()) if (each > payload.readUInt32BE()) this.#end(each, "failed");
    }
    if (type !== frameType.headers) return;
    const status = this.#hpack
      .decode(payload, 0, payload.length)
      .find(({ name }) => name === "grpc-status")?.value;
    if (status !== undefined) this.#end(id, status === "0" ? "ok" : "unknown");
  }

  #data(stream, payload: Buffer): void {
    this.dataBytes += payload.length;
    this.#unreadBytes += payload.length;
    assert(this.#unreadBytes <= defaultWindowBytes, "a server keeps to the window of the connection");
    if (stream === undefined) return;
    stream.unreadBytes += payload.length;
    assert(stream.unreadBytes <= this.#windowBytes, "a server keeps to the window of a stream");
    stream.bytes = Buffer.concat([stream.bytes, payload]);
    while (stream.bytes.length >= 5 && stream.bytes.length >= 5 + stream.bytes.readUInt32BE(1)) {
      const message = stream.bytes.subarray(5, 5 + stream.bytes.readUInt32BE(1));
      stream.bytes = stream.bytes.subarray(5 + message.length);
      stream.onResponse(decode(stream.output, message));
    }
  }

  #giveRoom(): void {
    if (this.#stalls > 0) return;
    for (const [id, stream] of this.#streams) {
      if (stream.unreadBytes < this.#windowBytes / 2) continue;
      this.#send(frameType.windowUpdate, 0, id, u32(stream.unreadBytes));
      stream.unreadBytes = 0;
    }
    if (this.#unreadBytes < defaultWindowBytes / 2) return;
    this.#send(frameType.windowUpdate, 0, 0, u32(this.#unreadBytes));
    this.#unreadBytes = 0;
  }

  #end(id: number, outcome: string): void {
    this.#streams.get(id)?.resolve(outcome);
    this.#streams.delete(id);
    if (!this.isUsable && this.#streams.size === 0) this.close();
  }
}
