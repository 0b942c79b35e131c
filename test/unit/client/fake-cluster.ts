import { formatAddress } from "../../../src/address/address.ts";
import { clientEndsOf } from "../../../src/client/client-ends.ts";
import { KVClient } from "../../../src/client/kv-client.ts";
import type { Clock } from "../../../src/env/clock.ts";
import { Prng } from "../../../src/env/prng.ts";
import type { Result } from "../../../src/kv/result.ts";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import type { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import type { Connection } from "../../../src/rpc/connection.ts";
import { type Frame, frameKind } from "../../../src/rpc/frame.ts";
import type { Hello } from "../../../src/rpc/hello.ts";
import { type Greeting, Listener } from "../../../src/rpc/listener.ts";
import { method, methodName } from "../../../src/rpc/method.ts";
import { encodeAnswerHead, encodeRefusal, type Refusal } from "../../../src/rpc/reply.ts";
import { decodeRequestHead } from "../../../src/rpc/request.ts";
import { decodeCommand } from "../../../src/wire/command.ts";
import type { LogCommand } from "../../../src/wire/log-command.ts";
import { isRetryable, type Status, statusNumber } from "../../../src/wire/result-status.ts";
import { ManualClock, MemoryNet } from "../../support/simulated/memory-net.ts";

const writes: ReadonlySet<number> = new Set([method.put, method.delete, method.propose]);

/** A request as it arrived, with methods to answer it. A test may also leave it without an answer. */
export class Request {
  readonly server: FakeServer;
  readonly connection: Connection<unknown>;
  readonly method: number;
  readonly remainingMs: number;
  /** Empty for a request that names no key. */
  readonly key: string = "";
  /** Undefined for a request that is not a write. */
  readonly command: LogCommand | undefined;
  /** The bytes after the head of a request that is neither a read nor a write of a key. */
  readonly arguments: ByteReader | undefined;
  readonly #requestId: number;

  constructor(server: FakeServer, connection: Connection<unknown>, frame: Frame) {
    this.server = server;
    this.connection = connection;
    this.method = frame.method;
    this.#requestId = frame.requestId;
    const reader = frame.reader();
    this.remainingMs = decodeRequestHead(reader).remainingMs;
    if (frame.method === method.get) {
      reader.u8();
      this.key = fromUtf8(reader.bytes());
    } else if (writes.has(frame.method)) {
      this.command = decodeCommand(reader.rest().slice());
      if ("key" in this.command) this.key = fromUtf8(this.command.key);
    } else this.arguments = reader;
  }

  get sequence(): number {
    return this.command!.session!.sequence;
  }

  /**
   * The request as text, for example "put k=v s1#2". "s1" is the first session that the cluster has seen, and "#2" is
   * the number of the write in that session.
   */
  get text(): string {
    if (this.arguments !== undefined) return methodName(this.method).replace("KVServer.", "");
    if (this.command === undefined) return `get ${this.key}`;
    const { command } = this;
    const { session } = command;
    const place = this.server.cluster.sessionNumber(session!.name);
    const rest = command.type === "put" ? `=${fromUtf8(command.value)}` : "";
    const what = this.key === "" ? command.type : `${command.type} ${this.key}${rest}`;
    return `${what} s${place}#${session!.sequence}`;
  }

  ok(value?: Uint8Array): void {
    this.#answer("OK", (body) => {
      if (value !== undefined) body.bytes(value);
    });
  }

  /** Answers OK with any payload. */
  answer(write: (body: ByteWriter) => void): void {
    this.#answer("OK", write);
  }

  /** Answers with the result of a command. */
  result({ status, revision, payload }: Result): void {
    this.#answer(status, (body) => body.raw(payload), revision);
  }

  noKey(): void {
    this.#answer("ErrNoKey");
  }

  refuse(status: Status, more: Partial<Refusal> = {}): void {
    const body = this.connection.begin(frameKind.reply, this.method, this.#requestId);
    if (body === undefined) return;
    const defaults = {
      retryable: isRetryable(status),
      wasProposed: status === "CommitTimeout",
      leader: "",
      text: status,
    };
    encodeRefusal(body, statusNumber(status), { ...defaults, ...more });
    this.connection.end();
    this.connection.flush();
  }

  /** Sends a reply that the client cannot decode. */
  garbage(bytes: Uint8Array): void {
    const body = this.connection.begin(frameKind.reply, this.method, this.#requestId);
    body?.raw(bytes);
    if (body !== undefined) this.connection.end();
    this.connection.flush();
  }

  /** Breaks the connection. */
  cut(): void {
    this.connection.terminate({ cause: "lost", text: "cut by the test" });
  }

  #answer(status: Status, write?: (body: ByteWriter) => void, revision = 1): void {
    const body = this.connection.begin(frameKind.reply, this.method, this.#requestId);
    if (body === undefined) return;
    encodeAnswerHead(body, statusNumber(status), { term: 1, revision });
    write?.(body);
    this.connection.end();
    this.connection.flush();
  }
}

/** A server whose answers come from the test. It speaks the real protocol. */
export class FakeServer {
  readonly cluster: FakeCluster;
  readonly address: { readonly host: string; readonly port: number };
  /** Handles a request. By default it never answers. */
  handle: (request: Request) => void = () => {};
  clusterId = "00000000000000c1";
  /** The addresses of the members that the server tells at the hello. */
  servers = "";
  /** The lease time that the server tells at the hello, in ms. */
  timeMs: () => number;
  /** False for a server of 0.14.0 or earlier. */
  requests: Request[] = [];
  hellos = 0;
  readonly #listener: Listener<unknown>;

  constructor(cluster: FakeCluster, port: number) {
    this.cluster = cluster;
    this.address = { host: "fake", port };
    this.timeMs = () => cluster.clock.wallMs();
    this.#listener = new Listener(
      cluster,
      { ...this.address, roles: ["client"] },
      {
        greet: (hello) => this.#greet(hello),
        frame: (connection, frame) => this.#frame(connection, frame),
        closed: () => {},
        log: () => {},
      },
    );
  }

  get name(): string {
    return formatAddress(this.address);
  }

  /** Returns the texts of the requests that have arrived since the last call. */
  take(): string[] {
    return this.requests.splice(0).map((request) => request.text);
  }

  close(): void {
    void this.#listener.close();
  }

  #greet(_: Hello): Greeting {
    this.hellos++;
    return {
      clusterId: this.clusterId,
      servers: this.servers,
      nodeId: "0000000000000001",
      timeMs: this.timeMs(),
      keyBytesMax: 65_536,
      valueBytesMax: 8_388_608,
      leader: "",
    };
  }

  #frame(connection: Connection<unknown>, frame: Frame): void {
    if (frame.kind !== frameKind.request) return;
    const request = new Request(this, connection, frame);
    this.requests.push(request);
    this.handle(request);
  }
}

/** A network on which connecting to some ports takes longer. */
class SlowNet extends MemoryNet {
  readonly slowMsByPort = new Map<number, number>();
  readonly #clock: Clock;

  constructor(clock: Clock, prng: Prng) {
    super(clock, prng, 1 << 16);
    this.#clock = clock;
  }

  override connect(...[host, port, opened, failed]: Parameters<MemoryNet["connect"]>): { cancel(): void } {
    let cancel = () => timer.cancel();
    const timer = this.#clock.after(this.slowMsByPort.get(port) ?? 0, () => {
      const attempt = super.connect(host, port, opened, failed);
      cancel = () => attempt.cancel();
    });
    return { cancel: () => cancel() };
  }
}

/** Some fake servers and a client of them. Time passes only when the test says so. */
export class FakeCluster {
  readonly clock = new ManualClock();
  readonly net: SlowNet;
  readonly servers: FakeServer[] = [];
  readonly client: KVClient;
  readonly #sessions: string[] = [];

  constructor(count: number, options: { timeoutMs?: number; seed?: number } = {}) {
    this.net = new SlowNet(this.clock, new Prng(options.seed ?? 1));
    for (let at = 0; at < count; at++) this.servers.push(new FakeServer(this, 5001 + at));
    const ends = clientEndsOf(
      this.servers.map((server) => server.address),
      this,
    );
    this.client = new KVClient(ends, { env: this, timeoutMs: options.timeoutMs ?? 5000 });
  }

  sessionNumber(name: string): number {
    const at = this.#sessions.indexOf(name);
    return at >= 0 ? at + 1 : this.#sessions.push(name);
  }

  /** Lets time pass, one millisecond after the other. After each one, all promises that can settle do so. */
  async run(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed++) {
      this.clock.run(1);
      await new Promise((resolve) => setImmediate(resolve));
    }
  }

  /** Closes the client, and lets the necessary time pass. */
  async close(): Promise<void> {
    let isClosed = false;
    void this.client.close().then(() => {
      isClosed = true;
    });
    await this.runUntil(() => isClosed);
  }

  async runUntil(condition: () => boolean, msMax = 10_000): Promise<void> {
    for (let passed = 0; !condition(); passed++) {
      if (passed > msMax) throw new Error(`not so after ${msMax} ms: ${condition}`);
      await this.run(1);
    }
  }
}

/** The result of a call: "OK" for a put, a value as text, or "outcome/code". */
export class Call {
  result = "waiting";
  readonly settledAtMs: Promise<number>;
  message = "";

  constructor(cluster: FakeCluster, promise: Promise<unknown>) {
    this.settledAtMs = promise
      .then(
        (value) => {
          this.result = value === undefined || typeof value === "number" ? "OK" : String(value);
        },
        (error: { outcome?: string; code?: string; message: string }) => {
          this.result = error.outcome === undefined ? `bug: ${error}` : `${error.outcome}/${error.code}`;
          this.message = error.message;
        },
      )
      .then(() => cluster.clock.monotonicMs());
  }

  get isSettled(): boolean {
    return this.result !== "waiting";
  }
}
