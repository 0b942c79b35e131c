import { clientEndsOf } from "../../../../src/client/client-ends.ts";
import { KVClient } from "../../../../src/client/kv-client.ts";
import { defaultLimits } from "../../../../src/config/defaults.ts";
import { KVServer } from "../../../../src/server/kv-server.ts";
import { shortTimings } from "../../../support/short-timings.ts";
import { MemoryTables } from "../../../support/simulated/memory-tables.ts";
import { quickPasswords } from "../../../support/simulated/quick-passwords.ts";
import { PowerCut, SimDisk } from "../sim-disk.ts";
import { SimProcess } from "../sim-process.ts";
import { noStoreWork, SimWorkers } from "../sim-workers.ts";
import type { Sites } from "./sites.ts";

export const login = { user: "root", password: "secret" };

export class Machine {
  readonly site: Site;
  readonly name: string;
  readonly address;
  readonly disk: SimDisk;
  readonly weather = { writeMsMin: 0.5, writeMsMax: 4, syncMsMin: 0.1, syncMsMax: 1, storeHangsUntilMs: 0 };
  skewMs = 0;
  process: SimProcess | undefined;
  server: KVServer | undefined;

  constructor(site: Site, name: string) {
    this.site = site;
    this.name = name;
    this.address = { host: name, port: 5001 };
    this.disk = new SimDisk(site.world.timeline, site.world.prng.fork(), this.weather);
  }

  get member() {
    return this.server?.services.member;
  }

  start(): void {
    if (this.process !== undefined) return;
    const { site, name } = this;
    const { timeline, net, prng, tell } = site.world;
    const process = new SimProcess(timeline, { name, skewMs: this.skewMs });
    this.process = process;
    const disk = this.disk.of(process);
    const env = {
      clock: process,
      disk,
      net: net.of(process, name),
      tables: new MemoryTables(disk),
      workers: new SimWorkers(timeline, process, this.disk, noStoreWork()),
      passwords: quickPasswords(process),
      random32: () => prng.u32(),
    };
    const config = {
      me: site.machines.indexOf(this),
      servers: site.addresses,
      dataDir: "data",
      timings: shortTimings,
      limits: { ...defaultLimits, memtableBytes: 256 * 1024, logTailEntries: 50, agreementEntries: 16 },
      ...site.settings,
    };
    const options = {
      env,
      log: (_, line) => tell(`${name}: ${line}`),
      readFile: () => Buffer.from(login.password),
    };
    const ended = (error) => {
      if (!process.isAlive || error instanceof PowerCut || (error === undefined && this.server === undefined))
        return;
      site.world.fail(`${name} ends: ${error?.stack}`);
    };
    tell(`${name} starts`);
    const run = async () => {
      try {
        await site.prepare?.(config, options);
        this.server = site.startServer(config, options, this);
        void this.server.stopped.then(ended);
      } catch (error) {
        ended(error);
      }
    };
    process.soon(() => void run());
  }

  /** Stops the server in order. Its process stays, as that of a program which embeds it does. */
  stop(): Promise<unknown> {
    const { process, server } = this;
    this.server = undefined;
    process.soon(() => void server.stop());
    return server.stopped;
  }

  crash(how = this.site.world.prng.pick(["kill", "lost", "kept", "torn"])): void {
    const { process, site } = this;
    site.world.tell(`${this.name} crashes: ${how}`);
    this.process = this.server = undefined;
    if (process !== undefined) {
      this.disk.killed(process);
      process.die();
      site.world.net.died(
        process,
        this.name,
        how === "kill" ? "reset" : site.world.prng.pick(["reset", "silent"]),
      );
    }
    if (how !== "kill") this.disk.powerCut(how);
  }
}

/** The machines of one cluster. */
export class Site {
  readonly world: Sites;
  readonly name: string;
  readonly machines: Machine[];
  /** For the next start of a server. */
  settings;
  prepare: ((config, options) => Promise<unknown>) | undefined;
  startServer = (config, options, _machine: Machine) => KVServer.start(config, options);

  constructor(world: Sites, name: string, size: number, settings) {
    this.world = world;
    this.name = name;
    this.settings = settings;
    this.machines = Array.from({ length: size }, (_, at) => new Machine(this, `${name}${at + 1}`));
  }

  get addresses() {
    return this.machines.map(({ address }) => address);
  }

  get leader(): Machine | undefined {
    return this.machines.find(({ server }) => server?.isLeader);
  }

  /** The newest record that a machine has applied. */
  get record() {
    return this.world.lineage.recordOf(this);
  }

  /** Whether all its machines run, vote, and have a leader. */
  get isWhole(): boolean {
    const voters = this.leader?.member?.status.members.filter(({ role }) => role === "voter");
    return (
      voters?.length === this.machines.length && this.machines.every(({ member }) => member !== undefined)
    );
  }

  /** Gives the next servers the setting `standby`. */
  follow({ addresses }: Pick<Site, "addresses">): void {
    const of = `kvraft://${addresses.map(({ host, port }) => `${host}:${port}`)}`;
    this.settings = {
      ...this.settings,
      standby: { of, kind: "kvraft", servers: addresses, user: login.user, passwordFile: "password" },
    };
  }

  start(): void {
    for (const machine of this.machines) machine.start();
  }

  crash(): void {
    for (const machine of this.machines) machine.crash();
  }

  wipe(): void {
    this.crash();
    for (const { disk } of this.machines) disk.wipe();
    this.world.lineage.forget(this);
  }

  client(options = {}): KVClient {
    const { env } = this.world;
    return new KVClient(clientEndsOf(this.addresses, env), { env, timeoutMs: 2000, ...login, ...options });
  }
}
