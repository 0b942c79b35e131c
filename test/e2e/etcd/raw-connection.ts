import { connect } from "node:net";
import { decode } from "../../../src/etcd-format/wire/decode.ts";
import { encode } from "../../../src/etcd-format/wire/encode.ts";
import { methodsByPath } from "../../../src/protocols/etcd/methods.ts";
import {
  DATA,
  dataOf,
  frame,
  framed,
  greeting,
  HEADERS,
  parseFrames,
  requestBlock,
} from "../../support/http2-frames.ts";
import { until } from "../../support/wait.ts";
import { pathOf } from "./clients.ts";

/** A connection on which a test sends every frame itself. */
export class RawConnection {
  socket;
  /** "FIN", or the code of the socket's error. */
  ending;
  #input = [];
  #methods = new Map();

  constructor(address, ...frames) {
    this.socket = connect({ host: "127.0.0.1", port: Number(address.split(":")[1]) });
    this.socket.on("data", (bytes) => this.#input.push(bytes));
    this.ending = new Promise((resolve) =>
      this.socket.on("end", () => resolve("FIN")).on("error", ({ code }) => resolve(code)),
    );
    this.send(greeting, ...frames);
  }

  get frames() {
    return parseFrames(Buffer.concat(this.#input));
  }

  send(...frames) {
    this.socket.write(Buffer.concat(frames));
  }

  /** Returns the frames of a call. */
  request(id, name, draft, headers = {}) {
    const method = methodsByPath.get(pathOf(name));
    this.#methods.set(id, method);
    const data = frame(DATA, "open" in method ? 0 : 1, id, framed(encode(method.input, draft)));
    return Buffer.concat([frame(HEADERS, 4, id, requestBlock(pathOf(name), headers)), data]);
  }

  /** Waits for the first response of a call. */
  response(id) {
    return until(`the response on stream ${id}`, () => {
      const data = dataOf(this.frames, id);
      const end = data.length < 5 ? 5 : 5 + data.readUInt32BE(1);
      return data.length >= end && decode(this.#methods.get(id).output, data.subarray(5, end));
    });
  }

  frame(type, id = 0) {
    return until(`a frame of type ${type}`, () =>
      this.frames.find((each) => each.type === type && each.stream === id),
    );
  }

  awaitData(id, bytes) {
    const count = () => dataOf(this.frames, id).length;
    return until(`${bytes} bytes`, () => count() === bytes, 20_000, count);
  }

  [Symbol.dispose]() {
    this.socket.destroy();
  }
}
