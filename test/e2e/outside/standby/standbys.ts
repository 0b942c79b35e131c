import { Cluster } from "../../../support/processes/cluster.ts";
import { hangMs } from "../../../support/wait.ts";
import { GrpcClient } from "../../etcd/clients.ts";

/** For an etcd of one member that no test crashes. */
export const quick = ["--unsafe-no-fsync", "--heartbeat-interval=50", "--election-timeout=500"];
/** An election would end a forwarded write with an unknown outcome, so a busy machine must not cause one. */
export const patient = { heartbeat: "100ms", electionMin: "1s", electionMax: "1500ms" };

/** A standby of an etcd, with its port for etcd's API. It has the certificate of that etcd. */
export class EtcdStandby extends Cluster {
  readonly #clients = [];

  /** `standby` has further settings of that section. */
  constructor({ urls, tls }, { standby = {}, ...options } = {}) {
    const settings = { standby: { of: `${urls}`, ...tls, ...standby } };
    super({ nodes: 1, etcd: {}, history: { automatic: false }, tls, settings, ...options });
  }

  static async of(etcd, options = {}, timeoutMs = hangMs) {
    const standby = new EtcdStandby(etcd, options);
    for (const server of standby.servers) server.start();
    await standby.awaitVoters(timeoutMs);
    return standby;
  }

  /** Returns the index of the leader. */
  async awaitVoters(timeoutMs = hangMs) {
    const votersOf = ({ followers = [] }) => 1 + followers.filter(({ role }) => role !== "learner").length;
    const isComplete = (node) => node.role === "leader" && votersOf(node) === this.ports.length;
    await this.awaitLeader(timeoutMs);
    return (
      await this.awaitStatus("all members vote", (nodes) => nodes.some(isComplete), timeoutMs)
    ).findIndex(isComplete);
  }

  grpc(index = 0, tls = this.tls) {
    this.#clients.push(new GrpcClient(this.etcdAddress(index), { tls }));
    return this.#clients.at(-1);
  }

  /** Runs `kvraft standby WORDS`, which must succeed, and returns all that it prints. */
  async standby(words) {
    const { code, stdout, stderr } = await this.cli(["standby", ...words.split(" ")], { timeoutMs: 300_000 });
    if (code !== 0) throw new Error(`kvraft standby ${words} ended with ${code}\n${stdout}${stderr}`);
    return stdout + stderr;
  }

  /** Waits until the standby has trouble of this kind, or with undefined none, and returns its text. */
  async awaitTrouble(kind) {
    const nodes = await this.awaitStatus(`the trouble is ${kind}`, (nodes) =>
      nodes.some(({ standby }) => standby !== undefined && standby.trouble?.kind === kind),
    );
    return nodes.map(({ standby }) => standby?.trouble?.text).find(Boolean);
  }

  override async [Symbol.asyncDispose]() {
    for (const client of this.#clients) client[Symbol.dispose]();
    await super[Symbol.asyncDispose]();
    const bug = this.servers.map(({ log }) => log.match(/Cannot answer a call[\s\S]{0,2000}/)).find(Boolean);
    if (bug) throw new Error(bug[0]);
  }
}

/** Returns the key's record, as etcd's API shows it. */
export async function recordAt(client, key, fields = {}) {
  return (await client.call("Range", { key, ...fields })).kvs[0];
}

/** Calls the JSON gateway, which answers also while the member takes no connection of gRPC. `tls` has a client's files. */
export async function postTo(url, route, request, tls = undefined) {
  const files = tls && { ca: Bun.file(tls.ca), cert: Bun.file(tls.cert), key: Bun.file(tls.key) };
  return (
    await fetch(`${url}/v3/${route}`, { method: "POST", body: JSON.stringify(request), tls: files })
  ).json();
}
