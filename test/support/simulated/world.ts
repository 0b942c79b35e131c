import type { Address } from "../../../src/address/address.ts";
import { clientEndsOf } from "../../../src/client/client-ends.ts";
import { KVClient } from "../../../src/client/kv-client.ts";
import type { Limits, ServerConfig } from "../../../src/config/config.ts";
import { defaultHistory, defaultLimits } from "../../../src/config/defaults.ts";
import type { Clock, Timer } from "../../../src/env/clock.ts";
import type { Env } from "../../../src/env/env.ts";
import type { Acceptor, ConnectFailure, Net, Socket, SocketHandler } from "../../../src/env/net/net.ts";
import { Prng } from "../../../src/env/prng.ts";
import type { ProcessUsage } from "../../../src/env/process-usage.ts";
import type { KvraftError } from "../../../src/lib/error.ts";
import { KVServer } from "../../../src/server/kv-server.ts";
import { supportedLevel } from "../../../src/wire/feature-level.ts";
import { shortTimings } from "../short-timings.ts";
import { CrashDisk, type Fate } from "./crash-disk.ts";
import { ManualClock, MemoryNet, type MemorySocket } from "./memory-net.ts";
import { MemoryTables } from "./memory-tables.ts";
import { MemoryWorkers } from "./memory-workers.ts";
import { quickPasswords } from "./quick-passwords.ts";

/** The clock of one process. After the death of the process its timers do not fire. */
class ProcessClock implements Clock {
  readonly #clock: Clock;
  readonly #isAlive: () => boolean;
  /** The error of this machine's clock, in ms. */
  skewMs = 0;

  constructor(clock: Clock, isAlive: () => boolean) {
    this.#clock = clock;
    this.#isAlive = isAlive;
  }

  monotonicMs(): number {
    return this.#clock.monotonicMs();
  }

  wallMs(): number {
    return this.#clock.wallMs() + this.skewMs;
  }

  after(ms: number, run: () => void): Timer {
    return this.#clock.after(ms, () => {
      if (this.#isAlive()) run();
    });
  }

  soon(run: () => void): void {
    this.after(0, run);
  }
}

/** The network of one process. Its connections break when the process dies. */
class ProcessNet implements Net {
  readonly #net: Net;
  readonly #sockets = new Set<Socket>();
  readonly #acceptors = new Set<Acceptor>();
  #isAlive = true;
  #isMute = false;

  constructor(net: Net) {
    this.#net = net;
  }

  listen(host: string, port: number, accept: (socket: Socket) => SocketHandler): Acceptor {
    const acceptor = this.#net.listen(host, port, (socket) => this.#watch(socket, accept(socket)));
    this.#acceptors.add(acceptor);
    return acceptor;
  }

  connect(
    host: string,
    port: number,
    opened: (socket: Socket) => SocketHandler,
    failed: (reason: string, kind: ConnectFailure) => void,
  ): { cancel(): void } {
    return this.#net.connect(
      host,
      port,
      (socket) => {
        if (this.#isAlive) return this.#watch(socket, opened(socket));
        socket.terminate();
        return this.#watch(socket, undefined);
      },
      (reason, kind) => {
        if (this.#isAlive) failed(reason, kind);
      },
    );
  }

  mute(isMute: boolean): void {
    this.#isMute = isMute;
    for (const socket of this.#sockets as Set<MemorySocket>) {
      socket.isSilent = isMute;
      if (!isMute) socket.deliverAgain();
    }
  }

  holdTo({ port }: Address): () => void {
    const held = [...(this.#sockets as Set<MemorySocket>)].filter(
      ({ remote }) => remote === `server:${port}`,
    );
    if (held.length === 0) throw new Error(`The process has no connection to the port ${port}`);
    for (const socket of held) socket.isSilent = true;
    return () => {
      for (const socket of held) socket.deliverAgain();
    };
  }

  die(): void {
    this.#isAlive = false;
    for (const acceptor of this.#acceptors) acceptor.close();
    for (const socket of this.#sockets) socket.terminate();
  }

  #watch(socket: Socket, handler: SocketHandler | undefined): SocketHandler {
    this.#sockets.add(socket);
    if (this.#isMute) (socket as MemorySocket).isSilent = true;
    const live = () => (this.#isAlive ? handler : undefined);
    return {
      data: (bytes) => live()?.data(bytes),
      drain: () => live()?.drain(),
      ended: () => live()?.ended(),
      closed: (reason) => {
        this.#sockets.delete(socket);
        live()?.closed(reason);
      },
    };
  }
}

/** The machine of one server. Its disk outlives the processes. */
export class Machine {
  readonly world: World;
  readonly place: number;
  disk = new CrashDisk();
  /** While this is set, no write to the disk ends. */
  isDiskHung = false;
  /** How long durable writes take, in ms. */
  syncMs = 0;
  #syncedMs = 0;
  skewMs = 0;
  /** The highest level that its build supports. */
  level = supportedLevel;
  server: KVServer | undefined;
  clock: ProcessClock | undefined;
  tables: MemoryTables | undefined;
  spoil: MemoryTables["spoil"];
  /** The size of the disk, as the server measures it. Writes beyond it do not fail. */
  diskBytes: number | undefined;
  usage: ProcessUsage | undefined;
  memory: Env["memory"];
  #net: ProcessNet | undefined;
  /** The error with which the last process ended by itself. Undefined while it runs. */
  failure: KvraftError | undefined;
  lines: string[] = [];
  /** The part of `lines` with the level warn or error. */
  warnings: string[] = [];
  /** The files of the setting `clusterKey`. */
  readonly files = new Map<string, Uint8Array>();
  #kill = () => {};

  constructor(world: World, place: number) {
    this.world = world;
    this.place = place;
  }

  get isRunning(): boolean {
    return this.server !== undefined;
  }

  get config(): ServerConfig {
    const { addresses, limits, timings, upgrade } = this.world;
    return {
      me: this.place,
      servers: addresses,
      dataDir: "data",
      timings,
      limits: { ...defaultLimits, ...limits },
      history: defaultHistory,
      logLevel: "info",
      ...(upgrade && { upgrade }),
    };
  }

  /** Starts a new server that joins a cluster. Its configuration lists only the server itself. */
  join(via: Machine): KVServer {
    return this.start({ me: 0, servers: [this.address] }, via.address);
  }

  get address(): Address {
    return { host: "sim", port: 7001 + this.place };
  }

  start(config: Partial<ServerConfig> = {}, join?: Address): KVServer {
    let isAlive = true;
    this.#kill = () => {
      isAlive = false;
    };
    const clock = new ProcessClock(this.world.clock, () => isAlive);
    clock.skewMs = this.skewMs;
    const net = new ProcessNet(this.world.net);
    const { disk } = this;
    const [tables, workerTables] = [new MemoryTables(disk), new MemoryTables(disk)];
    tables.spoil = workerTables.spoil = (...read) => this.spoil?.(...read);
    this.tables = tables;
    const env: Env = {
      clock,
      net,
      disk,
      tables,
      workers: new MemoryWorkers({ disk, tables: workerTables }, (run) => clock.soon(run)),
      passwords: quickPasswords(clock),
      ...(this.usage && { usage: () => this.usage! }),
      ...(this.memory && { memory: this.memory }),
      ...(this.diskBytes !== undefined && { fileSystems: this.#fileSystems(clock) }),
      random32: () => this.world.prng.u32(),
    };
    this.lines = [];
    this.failure = undefined;
    this.warnings = [];
    const log = (level: string, line: string) => {
      this.lines.push(line);
      if (level === "warn" || level === "error") this.warnings.push(line);
    };
    const readFile = (path: string) => this.files.get(path);
    const options = { env, log, level: this.level, readFile, ...(join && { join }) };
    const server = KVServer.start({ ...this.config, ...config }, options);
    this.server = server;
    this.clock = clock;
    this.#net = net;
    void server.stopped.then((failure) => {
      isAlive = false;
      this.failure = failure;
      if (this.server === server) this.server = undefined;
    });
    return server;
  }

  #fileSystems(clock: Clock): Env["fileSystems"] {
    const spaceOf = () => ({
      totalBytes: this.diskBytes!,
      freeBytes: Math.max(0, this.diskBytes! - this.disk.usedBytes),
      lacksInodes: false,
    });
    return {
      idOf: () => `disk${this.place}`,
      spaceOf,
      measure: (_, done) => clock.soon(() => done(spaceOf())),
    };
  }

  /** While the process is mute, the network holds back all that it sends. Afterwards these bytes arrive. */
  mute(isMute: boolean): void {
    this.#net?.mute(isMute);
  }

  /** Holds back what the process sends on the connections that it has dialled to `other`, until the result is called. */
  holdTo(other: Machine): () => void {
    return this.#net!.holdTo(other.address);
  }

  /** Lets a millisecond pass for the disk. */
  runDisk(): void {
    if (this.isDiskHung || this.disk.pendingCount === 0 || ++this.#syncedMs < this.syncMs) return;
    this.#syncedMs = 0;
    this.disk.run();
  }

  /** Ends the process like SIGTERM. */
  async stop(): Promise<void> {
    let isDone = false;
    void this.server?.stop().then(() => {
      isDone = true;
    });
    if (this.server !== undefined) await this.world.until(() => isDone, "the server has stopped");
    this.server = undefined;
  }

  /** Ends the process like a power cut. */
  crash(fate: Fate = "lost"): void {
    this.#kill();
    this.#net?.die();
    this.server = undefined;
    this.disk = this.disk.crash(fate, this.world.prng);
  }
}

/** A few machines with one network. Time passes only when the test says so. */
export class World {
  readonly clock = new ManualClock();
  readonly net: MemoryNet;
  readonly prng: Prng;
  readonly machines: Machine[];
  readonly limits: Partial<Limits>;
  /** Short ones, because each virtual millisecond costs real time. */
  timings = shortTimings;
  upgrade: ServerConfig["upgrade"];
  /** The machines that form the cluster. Further machines join it. */
  readonly #count: number;

  constructor(count: number, seed = 1, limits: Partial<Limits> = {}) {
    this.prng = new Prng(seed);
    this.net = new MemoryNet(this.clock, this.prng.fork(), 1 << 16);
    this.limits = limits;
    this.#count = count;
    this.machines = Array.from({ length: count }, (_, place) => new Machine(this, place));
  }

  get addresses(): Address[] {
    return this.machines.slice(0, this.#count).map(({ address }) => address);
  }

  /** Adds a machine with an empty disk. */
  add(): Machine {
    const machine = new Machine(this, this.machines.length);
    this.machines.push(machine);
    return machine;
  }

  get leader(): Machine | undefined {
    return this.machines.find((machine) => machine.server?.isLeader === true);
  }

  start(): void {
    for (const machine of this.machines) if (!machine.isRunning) machine.start();
  }

  client(timeoutMs = 5000): KVClient {
    return new KVClient(clientEndsOf(this.addresses, this), { env: this, timeoutMs });
  }

  /** Lets time pass in steps of a millisecond. The promises of each step run before the next one. */
  async run(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed++) {
      this.clock.run(1);
      for (const machine of this.machines) machine.runDisk();
      await new Promise((resolve) => setImmediate(resolve));
    }
  }

  async until(condition: () => boolean, what: string, msMax = 8000): Promise<void> {
    for (let passed = 0; !condition(); passed++) {
      if (passed > msMax) throw new Error(`still not so: ${what}`);
      await this.run(1);
    }
  }

  /** Lets time pass until the promise resolves, and returns its value. */
  async wait<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    const settle = () => {
      isSettled = true;
    };
    promise.then(settle, settle);
    await this.until(() => isSettled, "the promise is settled", 20_000);
    return promise;
  }

  /**
   * Lets time pass until the promise rejects, and returns the reason. Use it instead of `expect(...).rejects`, which can
   * stall Bun's event loop while it waits for `setImmediate` (oven-sh/bun#39268).
   */
  rejectionOf(promise: Promise<unknown>): Promise<unknown> {
    const resolved = () => Promise.reject(new Error("the promise has resolved, and should have rejected"));
    return this.wait(promise.then(resolved, (reason: unknown) => reason));
  }

  async stop(): Promise<void> {
    for (const machine of this.machines) await machine.stop();
  }
}
