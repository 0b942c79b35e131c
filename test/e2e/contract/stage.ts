/** A secure cluster and one driver for each client. The clients go through each scenario together. */
import { rmSync } from "node:fs";
import { formatClientUrl } from "../../../src/client/client-url.ts";
import type { KVClient } from "../../../src/client/kv-client.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { administrator, Cluster, type Overrides } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { hangMs } from "../../support/wait.ts";
import { addAdministrator, makeSecureFiles } from "../cluster-security.ts";
import { Driver, type Form, forms } from "./drivers.ts";
import { Relay } from "./relay.ts";

interface Login {
  readonly user: string;
  readonly password: string;
}

export class Stage {
  readonly cluster: Cluster;
  /** The ports on which the members really listen. */
  readonly ports: number[];
  /** A relay has each member's address, so a scenario decides what the clients find there. */
  readonly relays: Relay[];
  readonly drivers: Driver[];
  /** A client that bypasses the relays. */
  admin!: KVClient;
  readonly #ends = new AsyncDisposableStack();

  private constructor(nodes: number, overrides: Overrides, chosen: readonly Form[]) {
    this.cluster = this.#ends.use(new Cluster({ nodes, key: makeSecureFiles() }));
    this.ports = freePorts(nodes);
    this.relays = this.cluster.ports.map((port, at) => this.relay(this.ports[at]!, port));
    for (const [at, port] of this.ports.entries())
      this.cluster.configure(at, undefined, { ...overrides, settings: { listen: `127.0.0.1:${port}` } });
    this.drivers = chosen.map((form) => this.#ends.use(new Driver(form)));
  }

  static async start(nodes: number, overrides: Overrides = {}, chosen = forms): Promise<Stage> {
    const stage = new Stage(nodes, overrides, chosen);
    for (const server of stage.cluster.servers) server.start();
    await addAdministrator(stage.cluster);
    stage.admin = stage.newAdmin();
    return stage;
  }

  newAdmin(): KVClient {
    return this.cluster.client({ timeoutMs: hangMs, pinned: true }, this.ports);
  }

  /** Makes a further relay, as a load balancer or as the address of a retired machine. */
  relay(target: number, port = freePorts(1)[0]!): Relay {
    return this.#ends.adopt(new Relay(port, target), (relay) => relay.stop());
  }

  async url(
    servers: readonly { port: number }[] = this.relays,
    login: Login = administrator,
  ): Promise<string> {
    return formatClientUrl({
      servers: servers.map(({ port }) => ({ host: "127.0.0.1", port })),
      login,
      tls: { ca: await Bun.file(this.cluster.key!.ca).text() },
    });
  }

  /** Gives each driver a new client. */
  async connect(timeoutMs = hangMs, servers?: readonly { port: number }[]): Promise<void> {
    const url = await this.url(servers);
    await this.each((driver) => driver.call("connect", url, timeoutMs));
  }

  async connectAs(login: Login): Promise<void> {
    const url = await this.url(this.relays, login);
    await this.each((driver) => driver.call("connect", url, hangMs));
  }

  /** Adds a user, with a role of the same name for a prefix. */
  async addUser(user: string, prefix: string): Promise<Login> {
    const password = "long and secret";
    await this.admin.users.add(user, password);
    await this.admin.roles.add(user);
    await this.admin.roles.grant(user, "readwrite", { prefix });
    await this.admin.users.grant(user, user);
    return { user, password };
  }

  /** Runs a step on all clients at once. Its error names each client that has failed. */
  async each<Value>(step: (driver: Driver, at: number) => Value | Promise<Value>): Promise<Value[]> {
    const results = await Promise.allSettled(this.drivers.map(async (driver, at) => step(driver, at)));
    const failures = results.flatMap((result, at) =>
      result.status === "rejected" ? [`${this.drivers[at]!.form}: ${result.reason.message}`] : [],
    );
    if (failures.length > 0) throw new Error(failures.join("\n"));
    return results.map((result) => (result as PromiseFulfilledResult<Value>).value);
  }

  setMode(mode: Relay["mode"]): void {
    for (const relay of this.relays) relay.mode = mode;
  }

  /** Replaces a cluster of one by its backup, which makes another cluster at the same address. */
  async restore(): Promise<void> {
    const { cluster } = this;
    const run = async (...words: string[]) => {
      const { code, stderr } = await kvraft(["snapshot", ...words], { cwd: cluster.directory });
      if (code !== 0) throw new Error(stderr);
    };
    const { configPath } = cluster.servers[0]!;
    await run("save", "saved.kvraft", "-c", configPath, "--timeout=60s");
    await cluster.kill9(0);
    rmSync(cluster.dataDir(0), { recursive: true });
    await run("restore", "saved.kvraft", configPath);
    cluster.restart(0);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#ends.disposeAsync();
  }
}
