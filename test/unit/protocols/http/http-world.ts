import type { HttpSettings, Limits, ServerConfig } from "../../../../src/config/config.ts";
import { openEtcdPort } from "../../../../src/server/assembly/etcd-port.ts";
import { openHttpPort } from "../../../../src/server/assembly/http-port.ts";
import { extendMainPort } from "../../../../src/server/assembly/main-port.ts";
import type { MemorySocket } from "../../../support/simulated/memory-net.ts";
import { type Machine, World } from "../../../support/simulated/world.ts";
import { Http2Translation } from "./raw-http2.ts";

export interface Asked {
  readonly body?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** Default: a follower, if there is one. */
  readonly at?: Machine;
}

/** A cluster with HTTP ports, in virtual time. Each character of a request or a response stands for one byte. */
export class HttpWorld extends World {
  /** Whether new worlds send their requests over HTTP/2, to the main port. */
  static usesHttp2 = false;
  usesHttp2 = HttpWorld.usesHttp2;
  /** What the HTTP ports have logged, as "level line". */
  readonly httpLog: string[] = [];

  static async start(count: number, settings: Partial<HttpSettings> = {}, limits: Partial<Limits> = {}) {
    const world = new HttpWorld(count, 1, limits);
    for (const machine of world.machines) world.serve(machine, settings);
    await world.until(() => world.leader !== undefined, "there is a leader");
    await world.run(300);
    return world;
  }

  get follower(): Machine {
    return this.machines.find((machine) => machine.isRunning && machine !== this.leader) ?? this.machines[0]!;
  }

  serve(machine: Machine, settings: Partial<HttpSettings> = {}, more: Partial<ServerConfig> = {}): void {
    const listen = { host: "127.0.0.1", port: 8001 + machine.place };
    const http = { listen, allowWrites: false, hosts: [], connections: 2048, ...settings };
    const mainPort = {
      listen: { host: "127.0.0.1", port: machine.address.port },
      protocols: ["native", "http", "etcd"],
    };
    const given = { ...more, http, ...(this.usesHttp2 && mainPort) };
    const server = machine.start(given);
    const log = (level: string, line: string) => void this.httpLog.push(`${level} ${line}`);
    openHttpPort(server, { ...machine.config, http }, log, { clock: machine.clock!, net: this.net });
    if (!this.usesHttp2) return;
    const config = { ...machine.config, ...given };
    const env = { clock: machine.clock!, net: this.net, random32: () => this.prng.u32() };
    extendMainPort(server, config, openEtcdPort(server, config, log, env), log, env);
  }

  /** Connects, and sends `text` as it is. */
  connect(text = "", at = this.follower): RawHttp {
    return new RawHttp(this, 8001 + at.place, text);
  }

  /** Sends a request such as "GET /version", and does not wait. */
  send(line: string, { body = "", headers, at }: Asked = {}): RawHttp {
    const all = { Host: "localhost", Connection: "close", "Content-Length": body.length, ...headers };
    // The main port has no console.
    if (this.usesHttp2 && !/^\w+ \/(console\/.*)?$/.test(line))
      return new RawHttp(this, (at ?? this.follower).address.port, "").overHttp2(line, all, body);
    const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`);
    return this.connect(`${line} HTTP/1.1\r\n${lines.join("")}\r\n${body}`, at);
  }

  ask(line: string, asked?: Asked): Promise<RawHttp> {
    return this.send(line, asked).end();
  }

  async statusOf(line: string, asked?: Asked): Promise<number> {
    return (await this.ask(line, asked)).status;
  }

  /** Lets seconds pass in larger steps than `run`. */
  async skip(seconds: number): Promise<void> {
    for (let step = 0; step < seconds * 50; step++) {
      this.clock.run(19);
      await this.run(1);
    }
  }
}

export class RawHttp {
  received = "";
  isEnded = false;
  socket: MemorySocket | undefined;
  readonly #world: World;
  #unsent: Buffer;
  #http2: Http2Translation | undefined;

  constructor(world: World, port: number, text: string) {
    this.#world = world;
    this.#unsent = Buffer.from(text, "latin1");
    const ended = () => {
      this.isEnded = true;
      this.socket?.terminate();
    };
    const data = (bytes: Uint8Array) => {
      this.received += this.#http2?.receive(bytes) ?? Buffer.from(bytes).toString("latin1");
      if (this.#http2?.isEnded) ended();
    };
    world.net.connect(
      "sim",
      port,
      (socket) => {
        this.socket = socket as MemorySocket;
        world.clock.soon(() => this.write(""));
        return { data, drain: () => this.write(""), ended, closed: ended };
      },
      ended,
    );
  }

  overHttp2(line: string, headers: object, body: string): this {
    this.#http2 = new Http2Translation(line, headers, body, (bytes) => this.write(bytes.toString("latin1")));
    return this;
  }

  get unsentBytes(): number {
    return this.#unsent.length;
  }

  get status(): number {
    return Number(this.received.slice(9, 12));
  }

  get body(): string {
    const body = this.received.slice(this.received.indexOf("\r\n\r\n") + 4);
    // Only JSON and events come in chunks, and they contain no CR.
    return this.header("Transfer-Encoding") ? body.replaceAll(/(^|\r\n)[\da-f]+\r\n/g, "") : body;
  }

  get json() {
    return JSON.parse(Buffer.from(this.body, "latin1").toString());
  }

  /** The complete events of a stream that are changes. */
  get events() {
    const matches = Buffer.from(this.body, "latin1")
      .toString()
      .matchAll(/\n\nid: (\S+)\ndata: (.*)(?=\n\n)/g);
    return [...matches].map(([, id, data]) => ({ id, ...JSON.parse(data!) }));
  }

  header(name: string): string | undefined {
    return new RegExp(`\r\n${name}: (.*)`, this.#http2 && "i").exec(this.received)?.[1];
  }

  write(text: string): void {
    if (text !== "") this.#unsent = Buffer.concat([this.#unsent, Buffer.from(text, "latin1")]);
    if (this.#unsent.length > 0)
      this.#unsent = this.#unsent.subarray(Math.max(0, this.socket?.write(this.#unsent) ?? 0));
  }

  /** Stops reading as soon as the connection is open. */
  async deaf(): Promise<this> {
    await this.#world.until(() => this.socket !== undefined, "the connection is open");
    this.socket!.pause();
    return this;
  }

  async has(text: string): Promise<this> {
    await this.#world.until(() => this.received.includes(text), `the response has ${text}`, 20_000);
    return this;
  }

  async end(): Promise<this> {
    await this.#world.until(() => this.isEnded, "the server has ended the connection", 20_000);
    return this;
  }
}
