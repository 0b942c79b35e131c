/** The steps of a cluster's life, as the guides type them, and what must hold after each. */
import { expect } from "bun:test";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Prng } from "../../../../src/env/prng.ts";
import { binary } from "../../../support/processes/binary.ts";
import { hangMs, until } from "../../../support/wait.ts";
import { root } from "../../page-shell.ts";
import { previousRelease, programOf } from "../release-programs.ts";
import { checkHarmless, followPrinted, settle } from "./remedies.ts";
import { Server, Site } from "./site.ts";

export interface Habits {
  /** Whether each file lists all servers, as the guide has them. Otherwise a new server lists only itself. */
  readonly listsAll: boolean;
  readonly heedsWarnings: boolean;
  readonly hasMachines: boolean;
  readonly beginsWithPreviousRelease: boolean;
}

const readmeFile = /```yaml\n(.*?)\n```/s.exec(readFileSync(join(root, "README.md"), "utf8"))[1].split("\n");
const patient = ["--timeout", `${hangMs}ms`];

export class Life {
  haveAllMoved = false;
  #keys: string[] = [];
  #backup: { readonly path: string; readonly keys: string[] } | undefined;
  #nextPort = 5002;
  #stepCount = 0;

  constructor(
    readonly site: Site,
    readonly habits: Habits,
    readonly prng: Prng,
  ) {}

  /** Takes the steps `names`, or `count` random ones. */
  static async live(seed: number, given: Partial<Habits>, steps: number | string[]): Promise<void> {
    const prng = new Prng(seed);
    const draw = (inFour: number) => prng.int(1, 4) <= inFour;
    const habits = {
      listsAll: draw(1),
      heedsWarnings: draw(2),
      hasMachines: draw(2),
      beginsWithPreviousRelease: draw(1),
      ...given,
    };
    const life = new Life(await Site.make(), habits, prng);
    try {
      await life.#take("begin");
      if (typeof steps === "number")
        for (let left = steps; left > 0; left--) await life.#take(life.#drawStep());
      else for (const name of steps) await life.#take(name);
    } catch (error) {
      const diary = readFileSync(life.site.diary, "utf8").split("\n");
      const logs = life.site.servers.map(
        ({ address, log, file }) => `${address} ${[...file].join(" ")}\n${log.slice(-2500)}`,
      );
      const told = [...diary.filter((line) => line.includes("STEP")), ...diary.slice(-14), ...logs];
      throw new Error(`SEED=${seed} ${JSON.stringify(habits)}: ${error.message}\n${told.join("\n")}`, {
        cause: error,
      });
    } finally {
      for (const server of life.site.servers) await server.stop("SIGKILL");
    }
  }

  #drawStep(): string {
    const { servers, variables } = this.site;
    const [{ file, program }, count] = [servers[0], servers.length];
    const weights = {
      grow: count < 3 ? 8 : 0,
      restart: 1,
      backUp: 1,
      upgrade: program === binary ? 0 : 8,
      ...(program === binary && {
        shrink: count > 1 ? 2 : 0,
        moveOne: 1,
        moveAll: count > 1 ? 1 : 0,
        // Two members survive no failure, and one needs a backup.
        loseDisk: count === 3 ? 3 : 0,
        corruptDisk: count === 3 || (count === 1 && this.#backup) ? 2 : 0,
        restore: this.#backup ? 3 : 0,
        enableRejoin: count === 3 && !file.has("rejoin") ? 2 : 0,
        enableAuthentication: "KVRAFT_USER" in variables ? 0 : 1,
        enableTls: file.has("tls") ? 0 : 1,
      }),
    };
    return this.#pick(Object.entries(weights).flatMap(([name, weight]) => Array(weight).fill(name)));
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.prng.int(0, items.length - 1)];
  }

  async #take(name: string): Promise<void> {
    this.site.note(`STEP ${name}`);
    await this[name]();
    await settle(this);
    await this.#check();
  }

  /** Every acknowledged key is there, one cluster answers, and a lock has one holder. */
  async #check(): Promise<void> {
    const { site } = this;
    const key = `life/${String(++this.#stepCount).padStart(2, "0")}`;
    await site.must(["put", key, "kept", ...patient], this.#pick(site.servers));
    this.#keys.push(key);
    for (const server of site.servers) await this.#checkKeys(server, [server]);
    const [first, last] = [site.servers[0], site.servers.at(-1)];
    const second = [binary, "-e", last.address, ...patient, "lock", "locks/job", "--wait", "0", "--", "true"];
    const { code, stderr } = await site.kvraft([
      "-e",
      first.address,
      ...patient,
      "lock",
      "locks/job",
      "--ttl",
      "5m",
      "--",
      ...second,
    ]);
    expect(code, `a second holder of the lock is refused: ${stderr}`).toBe(1);
  }

  async #checkKeys(at: Server, order: readonly Server[]): Promise<void> {
    const endpoints = order.map(({ address }) => address).join(",");
    const { stdout } = await this.site.must(["-e", endpoints, "export", "--prefix", "life/", ...patient], at);
    expect(stdout.match(/life\/\d+/g) ?? [], `the keys at ${endpoints}`).toEqual(this.#keys);
  }

  async begin(): Promise<void> {
    const server = new Server(this.site.machines[0], "localhost:5001");
    const { beginsWithPreviousRelease } = this.habits;
    if (beginsWithPreviousRelease) server.program = await programOf(previousRelease);
    this.site.servers.push(server);
    // The previous release takes that setting only from a secure server.
    server.write(...readmeFile.filter((line) => !beginsWithPreviousRelease || !line.startsWith("protocols")));
    server.start();
  }

  async grow(): Promise<void> {
    const { site, habits } = this;
    const [first] = site.servers;
    // A careless user only opens the port, and leaves the member at localhost.
    if (habits.hasMachines && first.address.startsWith("localhost")) {
      const isEdited = [...first.file.keys()].some((key) => !readmeFile.some((line) => line.startsWith(key)));
      if (habits.heedsWarnings || isEdited) await this.leaveLoopback(first);
      else {
        await this.restart([first], () => first.write(`listen: 0.0.0.0:${portOf(first)}`));
        await settle(this);
      }
    }
    while (site.servers.length < 3) {
      const machine = site.machines.find(
        (each) => !habits.hasMachines || site.servers.every((server) => server.machine !== each),
      );
      const server = new Server(
        machine,
        `${habits.hasMachines ? machine.address : "localhost"}:${this.#nextPort++}`,
      );
      server.program = first.program;
      const shared = ["clusterKey", "tls", "rejoin", "history"].filter((key) => first.file.has(key));
      server.write(`servers: [${server.address}]`, ...shared.map((key) => `${key}: ${first.file.get(key)}`));
      site.servers.push(server);
      if (habits.listsAll) this.listAll();
      server.start(
        "--join",
        habits.hasMachines ? `${first.machine.address}:${portOf(first)}` : first.address,
      );
      await this.#awaitLog(server, /is a learner/);
      await followPrinted(this, (await site.must(["member", "add", server.address, ...patient])).stderr);
    }
  }

  async shrink(): Promise<void> {
    const { site } = this;
    for (let count = this.prng.int(1, site.servers.length - 1); count > 0; count--) {
      const gone = this.#pick(site.servers);
      const { stderr } = await site.must(["member", "remove", gone.address, ...patient]);
      site.servers = site.servers.filter((server) => server !== gone);
      await gone.stop();
      await followPrinted(this, stderr);
    }
    if (this.habits.listsAll) this.listAll();
    // The survivor's file is tidied in any case, and nobody thinks of its dataDir.
    if (site.servers.length === 1) site.servers[0].write(`servers: [${site.servers[0].address}]`, "me: 0");
    await this.restart(site.servers);
  }

  listAll(): void {
    const { servers } = this.site;
    const list = `servers: [${servers.map(({ address }) => address).join(", ")}]`;
    for (const [me, server] of servers.entries())
      server.write(list, `dataDir: ${server.dataDir.slice(server.directory.length + 1)}`, `me: ${me}`);
  }

  leaveLoopback(server: Server): Promise<void> {
    return this.#move([server], () => `${server.machine.address}:${portOf(server)}`);
  }

  moveOne(): Promise<void> {
    return this.#move([this.#pick(this.site.servers)]);
  }

  moveAll(): Promise<void> {
    this.haveAllMoved = true;
    return this.#move(this.site.servers);
  }

  async #move(
    moving: readonly Server[],
    to = ({ address }) => address.replace(/\d+$/, `${this.#nextPort++}`),
  ) {
    await this.restart(moving, () => {
      for (const server of moving) {
        const [old, address] = [server.address, to(server)];
        server.address = address;
        server.file.delete("listen");
        for (const each of this.site.servers)
          each.write(`servers: ${each.file.get("servers").replace(old, address)}`);
      }
    });
    await settle(this);
    // The cluster can be healthy before the leader has stored the new addresses.
    await until("the members have their new addresses", async () => {
      const { stdout } = await this.site.must(["member", "list", "-o", "json", ...patient]);
      const stored = JSON.parse(stdout).members.map(({ address }) => address);
      return moving.every(({ address }) => stored.includes(address));
    });
  }

  async restart(servers: readonly Server[] = this.#someServers(), meanwhile = () => {}): Promise<void> {
    const signal = this.#pick(["SIGTERM", "SIGTERM", "SIGKILL"] as const);
    await Promise.all(servers.map((server) => server.stop(signal)));
    meanwhile();
    for (const server of servers) server.start();
  }

  #someServers(): readonly Server[] {
    return this.#pick([this.site.servers, [this.#pick(this.site.servers)]]);
  }

  /** The server starts as always. Before the user has done anything, a client that asks it first must not be misled. */
  async loseDisk(lost = this.#pick(this.site.servers)): Promise<void> {
    await this.restart([lost], () => rmSync(lost.dataDir, { recursive: true }));
    await this.#awaitLog(lost, / error |dials this server|is a learner/, 15_000).catch(() => {});
    await this.#checkKeys(lost, [lost, ...this.site.servers.filter((server) => server !== lost)]);
  }

  loseFirstDisk(): Promise<void> {
    return this.loseDisk(this.site.servers[0]);
  }

  /** The user reads `status` before any client has asked. */
  async loseFirstDiskAndAsk(): Promise<void> {
    const [lost] = this.site.servers;
    await this.restart([lost], () => rmSync(lost.dataDir, { recursive: true }));
    await this.#awaitLog(lost, /ready:|dials this server/);
    checkHarmless((await this.site.kvraft(["status"])).stdout);
    await this.#awaitLog(lost, /dials this server/);
  }

  async corruptDisk(): Promise<void> {
    const server = this.#pick(this.site.servers);
    await this.restart([server], () => {
      const names = readdirSync(join(server.dataDir, "log")).filter((name) => name.endsWith(".log"));
      const path = join(server.dataDir, this.#pick(["identity", `log/${names.sort()[0]}`]));
      writeFileSync(path, readFileSync(path).fill(7, 10, 20));
    });
    await this.#awaitLog(server, / error /);
    if (server.file.has("rejoin")) await this.#awaitLog(server, /is a learner/);
  }

  /** "Replace a member that has lost its data" of docs/members.md. */
  async replace(
    server: Server,
    member = this.site.servers.find((each) => each !== server).address,
  ): Promise<void> {
    await server.stop();
    server.moveAside();
    server.start("--join", member);
    await this.#awaitLog(server, /is a learner/);
    if (server.file.has("rejoin")) return;
    const list = await this.site.must(["-e", member, "member", "list", "-o", "json", ...patient]);
    const idOf = (role) =>
      JSON.parse(list.stdout).members.find((each) => each.address === server.address && each.role === role)
        .nodeId;
    const { stderr } = await this.site.must([
      "member",
      "replace",
      `${idOf("voter")}=${idOf("learner")}`,
      ...patient,
    ]);
    await followPrinted(this, stderr);
  }

  async backUp(): Promise<void> {
    const path = join(this.site.shared, `${this.#stepCount}.kvraft`);
    await this.site.must(["snapshot", "save", path, ...patient]);
    this.#backup = { path, keys: [...this.#keys] };
  }

  /** "Restore a backup" of docs/backup.md. A restore cannot be meant to make several clusters, so its warning is heeded. */
  async restore(): Promise<void> {
    const { site } = this;
    await Promise.all(site.servers.map((server) => server.stop()));
    for (const server of site.servers) server.moveAside();
    const restoreOn = (server) => site.must(["snapshot", "restore", this.#backup.path, "cfg.yml"], server);
    const outputs = await Promise.all(site.servers.map(restoreOn));
    // The guide asks for the same list in all files, which a user with lists of one does not take to mean them.
    const isSame = site.servers.every(({ listed }) => `${listed}` === `${site.servers[0].listed}`);
    const isWarned = outputs.some(({ stderr }) => /list all servers and restore again/.test(stderr));
    if (site.servers.length > 1 && isWarned) this.listAll();
    else if (!isSame && site.servers.every(({ listed }) => listed.length > 1)) this.listAll();
    else if (site.servers[0].listed.length > site.servers.length) this.listAll();
    for (const server of site.servers) await restoreOn(server);
    for (const server of site.servers) server.start();
    this.#keys = [...this.#backup.keys];
  }

  async enableRejoin(): Promise<void> {
    await this.#addClusterKey();
    for (const server of this.site.servers) {
      await this.restart([server], () => server.write("rejoin: true"));
      await settle(this);
    }
  }

  async #addClusterKey(): Promise<void> {
    const { site } = this;
    if (site.servers[0].file.has("clusterKey")) return;
    await site.must(["cert", "key", "--dir", site.shared]);
    await this.restart(site.servers, () => {
      for (const server of site.servers) server.write(`clusterKey: [${site.shared}/cluster.key]`);
    });
    await settle(this);
  }

  async enableAuthentication(): Promise<void> {
    const { site } = this;
    // Without a key, a cluster that other machines can join refuses authentication, or new members afterwards.
    if (this.habits.hasMachines) await this.#addClusterKey();
    await site.must(["user", "add", "root", ...patient], undefined, "a long password\n");
    await site.must(["user", "grant", "root", "admin", ...patient]);
    Object.assign(site.variables, { KVRAFT_USER: "root", KVRAFT_PASSWORD: "a long password" });
    await site.must(["auth", "enable", ...patient]);
    // An earlier backup has no users.
    this.#backup = undefined;
  }

  async enableTls(): Promise<void> {
    const { site } = this;
    await this.#addClusterKey();
    await site.must(["cert", "ca", "--dir", site.shared]);
    await site.must([
      "cert",
      "server",
      "localhost",
      ...site.machines.map(({ address }) => address),
      "--dir",
      site.shared,
    ]);
    const tls = `tls: {cert: ${site.shared}/localhost.crt, key: ${site.shared}/localhost.key}`;
    await this.restart(site.servers, () => {
      for (const server of site.servers) server.write(tls);
    });
    site.variables["KVRAFT_CACERT"] = join(site.shared, "ca.crt");
  }

  async upgrade(): Promise<void> {
    for (const server of this.site.servers) {
      await this.restart([server], () => Object.assign(server, { program: binary }));
      await settle(this);
    }
  }

  #awaitLog(server: Server, line: RegExp, timeoutMs = hangMs) {
    return until(
      `${server.address} logs ${line}`,
      () => line.test(server.log) || !server.isRunning,
      timeoutMs,
    );
  }
}

function portOf({ address }: Server): string {
  return /\d+$/.exec(address)[0];
}
