/** Upgrades two sites from an earlier release and rolls them back, member by member, under load and with kills. */
import { expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { version as currentVersion } from "../../../../package.json";
import { parseAddress } from "../../../../src/address/address.ts";
import { clientEndsOf, makeKVClient } from "../../../../src/client/kv-client.ts";
import { Prng } from "../../../../src/env/prng.ts";
import { ChaosClient, runOperation } from "../../../faults/chaos/chaos-client.ts";
import { EtcdClient } from "../../../faults/chaos/etcd-client.ts";
import { KeySpace } from "../../../faults/chaos/key-space.ts";
import { Recorder } from "../../../faults/chaos/recorder.ts";
import { VersionLedger } from "../../../faults/chaos/version-ledger.ts";
import { checkLinearizable } from "../../../faults/history/linearizability.ts";
import { binary, cleanEnvironment, kvraft } from "../../../support/processes/binary.ts";
import { Cluster } from "../../../support/processes/cluster.ts";
import { temporaryDirectory } from "../../../support/processes/processes.ts";
import { hangMs, until } from "../../../support/wait.ts";
import { awaitSaved } from "../../backups/saved.ts";
import { linkAsEtcd, planMembers, startLogged } from "../../etcd/as-etcd.ts";
import { recordsOf } from "../../standby/sites.ts";
import { previousRelease, programOf } from "../release-programs.ts";

/** KVRAFT_PREVIOUS names a compiled binary of the previous release, which starts faster than its script. */
const compiled = process.env["KVRAFT_PREVIOUS"];
const clientCount = 4;
/** More frequent questions would cost more CPU time than the load. */
const pollMs = 250;
const root = { user: "root", password: "secret" };
/** Both releases flush, merge, send snapshots and compare their states all the time. */
const smallLimits = {
  KVRAFT_LIMITS_MEMTABLEBYTES: "64KiB",
  KVRAFT_LIMITS_SEGMENTBYTES: "64KiB",
  KVRAFT_LIMITS_KEYBYTES: "256",
  KVRAFT_LIMITS_VALUEBYTES: "16KiB",
  KVRAFT_LIMITS_LOGTAILENTRIES: "20",
  KVRAFT_LIMITS_AGREEMENTENTRIES: "64",
  KVRAFT_HISTORY_AUTOMATIC: "false",
  KVRAFT_BCRYPTCOST: "4",
};

type Release = "old" | "new";
export type Mode = "server" | "etcd";
type Programs = Record<Mode, Record<Release, string>>;

async function programsOf(version: string): Promise<Programs> {
  const isCompiled = compiled !== undefined && version === previousRelease;
  const old = isCompiled ? compiled : await programOf(version);
  return {
    server: { old, new: binary },
    etcd: { old: isCompiled ? linkAsEtcd(old) : join(old, "../etcd"), new: linkAsEtcd() },
  };
}

class Member {
  release: Release = "old";
  process;
  readonly logs = [];

  constructor(
    readonly site: Site,
    readonly address: string,
    readonly spawn: (release: Release, variables) => unknown,
  ) {}

  start(release = this.release): void {
    this.release = release;
    this.process = this.spawn(release, this.site.variables);
    this.logs.push(this.process.log);
  }

  async restart(signal: string, release = this.release): Promise<void> {
    this.expectRunning();
    await this.process.kill(signal);
    this.start(release);
  }

  expectRunning(): void {
    const { child, log } = this.process;
    if ((child.exitCode ?? child.signalCode) !== null)
      throw new Error(`${this.address} has ended under the ${this.release} release:\n${log().slice(-3000)}`);
  }
}

class Site {
  members: Member[] = [];
  variables = { ...smallLimits };
  client;

  static plan(mode: Mode, size: number, programs: Programs): Site {
    const site = new Site();
    if (mode === "etcd") {
      site.members = planMembers(["a", "b", "c"].slice(0, size)).map(
        ({ address, start }) =>
          new Member(site, address, (release, env) =>
            start({ "max-request-bytes": 16_384 }, env, programs.etcd[release]),
          ),
      );
    } else {
      const cluster = new Cluster({ nodes: size, timings: {} });
      site.members = cluster.servers.map(
        ({ configPath }, at) =>
          new Member(site, cluster.address(at), (release, env) =>
            startLogged([programs.server[release], "server", configPath], { env: cleanEnvironment(env) }),
          ),
      );
    }
    site.client = site.connect();
    return site;
  }

  get addresses(): string[] {
    return this.members.map(({ address }) => address);
  }

  connect(options = {}) {
    return makeKVClient(clientEndsOf(this.addresses.map(parseAddress)), {
      timeoutMs: hangMs,
      ...root,
      ...options,
    });
  }

  /** Waits until each member runs its release, votes, and has what was committed before. */
  async awaitSettled(): Promise<void> {
    let [nodes, commit] = [[], undefined];
    const isSettled = async () => {
      for (const member of this.members) member.expectRunning();
      await Bun.sleep(pollMs);
      nodes = await this.client.status().catch(() => []);
      const leader = nodes.find(({ role }) => role === "leader");
      if (leader?.followers.filter(({ role }) => role === "voter").length !== this.members.length - 1)
        return false;
      commit ??= leader.commit;
      return this.members.every((_, at) => nodes[at].applied >= commit);
    };
    const seen = () =>
      JSON.stringify(nodes) + this.members.map(({ process }) => `\n${process.log().slice(-1500)}`);
    await until("all members have caught up", isSettled, 5 * hangMs, seen);
  }
}

export class RollbackRun {
  readonly recorder = new Recorder();
  readonly counts = { upgrades: 0, rollbacks: 0, kills: 0, watched: 0 };
  readonly #prng: Prng;
  readonly #mode: Mode;
  readonly #oldVersion: string;
  readonly #print: (line: string) => void;
  readonly #directory = temporaryDirectory();
  readonly #backups = temporaryDirectory();
  readonly #ledger = new VersionLedger();
  readonly #stop = new AbortController();
  /** What was written under each release, and must be there ever after. */
  readonly #marks = [];
  #watchedRevision = 1;
  #failure;
  #programs: Programs;
  #primary: Site;
  #standby: Site;

  constructor(oldVersion: string, mode: Mode, seed: number, print: (line: string) => void) {
    this.#oldVersion = oldVersion;
    this.#print = print;
    this.#mode = mode;
    this.#prng = new Prng(seed);
  }

  get #members(): Member[] {
    return [this.#primary, this.#standby].flatMap((site) => site?.members ?? []);
  }

  async run(rounds: number): Promise<void> {
    await this.#start();
    const { client } = this.#primary;
    const lock = await client.lock("held all the time", { ttlMs: 2 * hangMs });
    const keySpace = new KeySpace(clientCount);
    const clients = Array.from({ length: clientCount }, (_, index) => this.#clientOf(index, keySpace));
    const tasks = [...clients.map((each) => each.run(this.#stop.signal)), this.#watch()].map((task) =>
      task.catch((error) => (this.#failure ??= error)),
    );
    try {
      await this.#mark();
      for (let turn = 0; turn < 2 * rounds; turn++) {
        await this.#changeAllTo(turn % 2 === 0 ? "new" : "old");
        this.counts[turn % 2 === 0 ? "upgrades" : "rollbacks"]++;
        await this.#mark();
        for (const site of [this.#primary, this.#standby]) await this.#checkMarks(site.client, true);
        if (turn % 2 === 1) this.#print(JSON.stringify({ ...this.counts, ...this.recorder.counts }));
      }
      const revision = await client.put("last", "1");
      await this.#until("the watcher has all", () => this.#watchedRevision >= revision);
    } finally {
      this.#stop.abort();
      await Promise.all(tasks);
      await Promise.all(clients.map(({ connected }) => connected.close()));
    }
    if (this.#failure) throw this.#failure;
    expect(lock.signal.aborted).toBe(false);
    await lock.release();
    await this.#checkHistory();
    await this.#checkBackups();
    await this.#checkStandby();
    const logs = this.#members.flatMap((member) => member.logs.map((log) => log())).join("");
    expect(logs.match(/.*(a bug|has halted|takes writes too|differs from|[dD]amaged).*/g)).toBeNull();
    const snapshots = logs.match(/Installed the state after entry/g)?.length ?? 0;
    this.#print(
      `${this.recorder.history.length} requests are linearizable; members installed ${snapshots} snapshots`,
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#primary?.client.close(), this.#standby?.client.close()]);
    await Promise.all(this.#members.map(({ process }) => process?.kill()));
  }

  async #old(...args: string[]): Promise<string> {
    const env = { KVRAFT_USER: root.user, KVRAFT_PASSWORD: root.password };
    const options = { binary: this.#programs.server.old, cwd: this.#directory, env };
    const { code, stdout, stderr } = await kvraft(args, options);
    expect(code, `${args.join(" ")}: ${stdout}${stderr}`).toBe(0);
    return stdout;
  }

  async #start(): Promise<void> {
    this.#programs = await programsOf(this.#oldVersion);
    await this.#old("snapshot", "keygen", "backup.key");
    writeFileSync(`${this.#directory}/password`, root.password, { mode: 0o600 });
    const [primary, standby] = [3, 1].map((size) => Site.plan(this.#mode, size, this.#programs));
    [this.#primary, this.#standby] = [primary, standby];
    Object.assign(primary.variables, {
      KVRAFT_BACKUP_TO: this.#backups,
      KVRAFT_BACKUP_EVERY: "1m",
      KVRAFT_BACKUP_KEEP: "1000",
      KVRAFT_BACKUP_CONTINUOUS: "1s",
      KVRAFT_BACKUP_KEYFILE: `${this.#directory}/backup.key`,
    });
    Object.assign(standby.variables, {
      KVRAFT_STANDBY_OF: `kvraft://${primary.addresses}`,
      KVRAFT_STANDBY_USER: root.user,
      KVRAFT_STANDBY_PASSWORDFILE: `${this.#directory}/password`,
    });
    for (const member of primary.members) member.start();
    await primary.awaitSettled();
    await primary.client.users.add(root.user, root.password);
    await primary.client.users.grant(root.user, "admin");
    // The chaos clients of etcd's API cannot log in.
    if (this.#mode === "server") await primary.client.auth.enable();
    await awaitSaved(primary.client, 1);
    for (const member of standby.members) member.start();
    await standby.awaitSettled();
  }

  async #changeAllTo(release: Release): Promise<void> {
    const prng = this.#prng;
    for (const left = this.#members; left.length > 0;) {
      const [member] = left.splice(prng.int(0, left.length - 1), 1);
      const signal = prng.pick(["SIGTERM", "SIGKILL"]);
      await member.restart(signal, release);
      if (signal === "SIGKILL") this.counts.kills++;
      if (prng.chance(1, 3)) {
        // The victim may be the member that is starting, or one without which its cluster has no quorum.
        await Bun.sleep(prng.int(0, 1_000));
        await prng.pick(member.site.members).restart("SIGKILL");
        this.counts.kills++;
      }
      await member.site.awaitSettled();
      const { counts } = this.recorder;
      const wanted = counts.ok + 20;
      await this.#until("requests go on", () => counts.ok >= wanted);
    }
    for (const { client } of [this.#primary, this.#standby]) {
      const isChanged = async () => {
        const { state, members, rollbackTo } = await client.upgradeStatus();
        const wanted = release === "old" ? this.#oldVersion : currentVersion;
        const areChanged = members.every(({ version }) => version === wanted);
        return state !== "unknown" && areChanged && (release === "old" || rollbackTo === previousRelease);
      };
      await this.#until(`the status shows the ${release} release`, isChanged);
    }
  }

  #until(what: string, holds) {
    return until(what, () => (this.#failure ? Promise.reject(this.#failure) : holds()));
  }

  async #mark(): Promise<void> {
    const { client } = this.#primary;
    const name = `mark${this.#marks.length}`;
    const lease = await client.leases.grant({ ttlMs: 7_200_000 });
    const revision = await client.put(`${name}/key`, "first");
    await client.put(`${name}/key`, "second", { lease });
    await client.put(`${name}/timed`, "1", { ttlMs: 7_200_000 });
    await client.roles.add(name);
    await client.roles.grant(name, "read", { prefix: `${name}/` });
    await client.users.add(name, `secret of ${name}`);
    await client.users.grant(name, name);
    const user = await client.users.show(name);
    const records = await recordsOf(client, { prefix: `${name}/` });
    this.#marks.push({ name, lease, revision, user, records, role: await client.roles.show(name) });
  }

  async #checkMarks(client, hasHistory: boolean): Promise<void> {
    const comparable = (records) =>
      records.map(({ expires, ...rest }) => ({ ...rest, isTimed: expires !== undefined }));
    // A read at a standby waits for all that the primary had before it.
    await client.get("last");
    for (const { name, lease, revision, user, role, records } of this.#marks) {
      expect(comparable(await recordsOf(client, { prefix: `${name}/` })), name).toEqual(comparable(records));
      if (hasHistory) expect(await client.get(`${name}/key`, { revision }), name).toBe("first");
      expect(await client.leases.show(lease), name).toMatchObject({ ttlMs: 7_200_000 });
      expect([await client.users.show(name), await client.roles.show(name)], name).toEqual([user, role]);
      if (this.#mode === "server") await client.auth.login(name, `secret of ${name}`);
    }
  }

  #clientOf(index: number, keySpace: KeySpace): ChaosClient {
    const site = this.#primary;
    const connect = () =>
      this.#mode === "etcd" && index % 2 === 1
        ? new EtcdClient(() => site.addresses, undefined, 2_000, index)
        : site.connect({ timeoutMs: 2_000 });
    const parts = { prng: this.#prng.fork(), recorder: this.recorder, ledger: this.#ledger };
    return new ChaosClient({
      ...parts,
      index,
      keySpace,
      connect,
      lanes: 2,
      thinkMsMax: 300,
      valueBytesMax: 8_000,
    });
  }

  /** One watch lives through all restarts, and must get every revision in order. */
  async #watch(): Promise<void> {
    const { signal } = this.#stop;
    try {
      for await (const { revision } of this.#primary.client.watch({ prefix: "", from: 2, signal })) {
        if (revision !== ++this.#watchedRevision)
          throw new Error(`A watch gave revision ${revision} in place of ${this.#watchedRevision}`);
        this.counts.watched++;
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  async #checkHistory(): Promise<void> {
    const { client } = this.#primary;
    const { history } = this.recorder;
    for (const key of new Set(history.map(({ key }) => key)))
      this.recorder.add(await runOperation(client, "end", { operation: "get", key, isOwn: false }));
    for (const key of this.#ledger.keys)
      expect(this.#ledger.problemOf(key, await client.getRecord(key))).toBeUndefined();
    expect(checkLinearizable(history)).toMatchObject({ ok: true });
  }

  /** The old release restores what both releases have saved, with no gap between them. */
  async #checkBackups(): Promise<void> {
    const { client } = this.#primary;
    const revision = await client.put("last", "2");
    await awaitSaved(client, revision);
    const key = ["--backup-key", "backup.key"];
    const listed = Bun.JSONL.parse(
      await this.#old("snapshot", "list", this.#backups, ...key, "-o", "json"),
    ).at(-1);
    expect([listed.changes, listed.forks]).toMatchObject([
      [{ kind: "span", toRevision: revision }],
      undefined,
    ]);
    const wasSavedByNew = this.#marks.at(-2).revision;
    expect(
      await this.#old("snapshot", "inspect", this.#backups, ...key, "--to", `${wasSavedByNew}`),
    ).toContain(`revision ${wasSavedByNew},`);
    const withoutKey = await kvraft(["snapshot", "inspect", this.#backups, "--to", `${wasSavedByNew}`]);
    expect(withoutKey.stderr).toContain("encrypted");

    await using restored = new Cluster({ nodes: 1 });
    const [server] = restored.servers;
    await this.#old("snapshot", "restore", this.#backups, server.configPath, ...key, "--to", "latest");
    Object.assign(server, { binary: this.#programs.server.old }).start();
    const other = restored.client({ timeoutMs: hangMs, ...root });
    await this.#checkMarks(other, false);
    expect(await recordsOf(other, { prefix: "g" })).toEqual(await recordsOf(client, { prefix: "g" }));
  }

  /** The standby equals the primary, and the old release promotes it. */
  async #checkStandby(): Promise<void> {
    const [{ client }, standby] = [this.#primary, this.#standby];
    const revision = await client.put("last", "3");
    const records = await recordsOf(client, { prefix: "g", revision });
    expect(await recordsOf(standby.client, { prefix: "g", revision })).toEqual(records);
    await this.#old("-e", `${standby.addresses}`, "standby", "verify", "--timeout", "60s");
    const isPromoted = () => standby.client.standby.promote().then(Boolean, () => false);
    await until("the promotion", isPromoted);
    expect(await standby.client.put("last", "4")).toBeGreaterThan(revision);
    await this.#checkMarks(standby.client, true);
  }
}
