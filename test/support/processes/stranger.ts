import type { Socket } from "bun";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { beginFrame, endFrame, type FrameKind, FrameParser, frameKind } from "../../../src/rpc/frame.ts";
import {
  decodeHelloReply,
  encodeHello,
  type Hello,
  type HelloReply,
  makeHello,
  noId,
} from "../../../src/rpc/hello.ts";
import { method } from "../../../src/rpc/method.ts";
import { encodeRequestHead } from "../../../src/rpc/request.ts";
import { frameBodyBytesMax } from "../../../src/rpc/wire-limits.ts";
import { supportedLevel } from "../../../src/wire/feature-level.ts";
import { hangMs, until } from "../wait.ts";

/** A connection to a server that can send any bytes. It reads the answers unless the test forbids it. */
export class Stranger {
  isClosed = false;
  received = 0;
  /** The answer to `greet`. */
  reply: HelloReply | undefined;
  #socket: Socket | undefined;
  #onData: ((bytes: Uint8Array) => void) | undefined;

  static async connect(port: number): Promise<Stranger> {
    const stranger = new Stranger();
    stranger.#socket = await Bun.connect({
      hostname: "127.0.0.1",
      port,
      socket: {
        data: (_, bytes) => {
          stranger.received += bytes.length;
          stranger.#onData?.(bytes);
        },
        close: () => {
          stranger.isClosed = true;
        },
      },
    });
    return stranger;
  }

  /** Returns `count` connections, opened one after the other. A flooded server may reset some attempts. */
  static async flood(port: number, count: number): Promise<Stranger[]> {
    const strangers: Stranger[] = [];
    for (let failures = 0; strangers.length < count;)
      try {
        strangers.push(await Stranger.connect(port));
      } catch (error) {
        if (++failures > count) throw error;
      }
    return strangers;
  }

  /** Connects and says hello. Throws when the server refuses the hello, because it would ignore all later bytes. */
  static async accepted(port: number, fields: Partial<Hello> = {}): Promise<Stranger> {
    const stranger = await Stranger.connect(port);
    stranger.greet(fields);
    await until("the answer to a hello", () => stranger.reply !== undefined || stranger.isClosed);
    if (!stranger.isAccepted)
      throw new Error(`The server refused the hello: ${stranger.reply?.text ?? "no answer"}`);
    return stranger;
  }

  get isAccepted(): boolean {
    return this.reply?.code === "accepted";
  }

  greet(fields: Partial<Hello> = {}): void {
    const parser = new FrameParser(frameBodyBytesMax);
    this.#onData = (bytes) => {
      parser.feed(new Uint8Array(bytes));
      const first = parser.next();
      if (first === undefined) return;
      this.reply = decodeHelloReply(first.reader());
      this.#onData = undefined;
    };
    this.send(hello(fields));
  }

  /** Sends bytes, and returns how many of them the socket has taken. */
  send(bytes: Uint8Array): number {
    return this.#socket!.write(bytes);
  }

  stopReading(): void {
    this.#socket!.pause();
  }

  readAgain(): void {
    this.#socket!.resume();
  }

  end(): void {
    this.#socket!.end();
  }

  /** Unlike `end`, drops the bytes that the server has not read yet. */
  reset(): void {
    this.#socket!.terminate();
  }

  /** Sends a request, and returns the first bytes that arrive after it. */
  async ask(request: Uint8Array): Promise<Buffer> {
    let answer: Buffer | undefined;
    this.#onData = (bytes) => {
      answer ??= Buffer.from(bytes);
    };
    this.send(request);
    while (answer === undefined && !this.isClosed) await Bun.sleep(1);
    if (answer === undefined) throw new Error("The server has closed the connection");
    return answer;
  }

  async closedByServer(): Promise<void> {
    await until("the server closed the connection", () => this.isClosed);
  }
}

export function frame(
  kind: FrameKind,
  number: number,
  body: (writer: ByteWriter) => void,
  requestId = 1,
): Uint8Array {
  const writer = new ByteWriter();
  const start = beginFrame(writer, kind, number, requestId);
  body(writer);
  endFrame(writer, start);
  return writer.take();
}

/** The hello names the level of this build. With a lower level, the server would refuse it. */
export function hello(fields: Partial<Hello> = {}): Uint8Array {
  const base = makeHello({ clusterId: noId, nodeId: noId, role: "client", purpose: "client" });
  return frame(
    frameKind.hello,
    0,
    (writer) => encodeHello(writer, { ...base, level: supportedLevel, ...fields }),
    0,
  );
}

export const getOf = (key: string, requestId: number) =>
  frame(
    frameKind.request,
    method.get,
    (writer) => {
      encodeRequestHead(writer, hangMs);
      writer.u8(0);
      writer.text(key);
    },
    requestId,
  );
