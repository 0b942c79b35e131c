import { rmSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { installDebianPackages } from "../../../support/processes/install.ts";
import { freePorts } from "../../../support/processes/ports.ts";
import { temporaryDirectory } from "../../../support/processes/processes.ts";
import { until } from "../../../support/wait.ts";
import { GrpcClient } from "../../etcd/clients.ts";
import { etcdRelease, etcdutlRestore } from "../etcd-snapshots.ts";
import { background, goProgram, outputOf, run } from "../programs.ts";

/** `version` is a release, "debian" for Debian's 3.4, or undefined for that of the Go module. */
async function programOf(version) {
  if (version === undefined) return goProgram("etcd");
  if (version !== "debian") return (await etcdRelease(version)).etcd;
  return join((await installDebianPackages("etcd-server", "etcd-client")).root, "usr/bin/etcd");
}

/** A cluster of real etcd, whose members a test can kill, pause, and cut off from each other. */
export class RealEtcd {
  readonly #directory = temporaryDirectory();
  readonly #members;
  readonly #options;
  readonly #peerSockets = new Set();
  readonly #listeners = [];
  readonly #clients = [];
  #cut;

  /** `tls` has one certificate for the servers and their clients. */
  static async start({ size = 1, version = undefined, tls = undefined, flags = [] } = {}) {
    const etcd = new RealEtcd(size, { tls, flags, version });
    for (const member of etcd.#members) member.program = await programOf(version);
    for (const index of etcd.#members.keys()) etcd.restart(index);
    await etcd.awaitHealthy();
    return etcd;
  }

  constructor(size, options) {
    this.#options = options;
    this.#members = Array.from({ length: size }, (_, index) => {
      const [port, peerPort, proxyPort] = freePorts(3);
      return { name: `e${index}`, port, peerPort, proxyPort, peerUrl: `http://127.0.0.1:${proxyPort}` };
    });
    for (const member of this.#members) this.#proxyPeersOf(member);
  }

  get tls() {
    return this.#options.tls;
  }

  get servers() {
    return this.#members.map(({ port }) => ({ host: "127.0.0.1", port }));
  }

  get addresses() {
    return this.#members.map(({ port }) => `127.0.0.1:${port}`);
  }

  get urls() {
    return this.addresses.map((address) => `${this.tls ? "https" : "http"}://${address}`);
  }

  pidOf(index) {
    return this.#members[index].process.child.pid;
  }

  logOf(index) {
    return this.#members[index].process.log();
  }

  client(index = 0) {
    this.#clients.push(new GrpcClient(this.addresses[index], { tls: this.tls }));
    return this.#clients.at(-1);
  }

  async ctl(words, urls = this.urls) {
    return outputOf(await this.#etcdctl(words, urls));
  }

  restart(index) {
    const member = this.#members[index];
    const { tls, flags } = this.#options;
    const files = tls && [`--cert-file=${tls.cert}`, `--key-file=${tls.key}`, `--trusted-ca-file=${tls.ca}`];
    member.process = background([
      member.program,
      ...this.#identityOf(member),
      `--data-dir=${join(this.#directory, member.name)}`,
      `--listen-client-urls=${this.urls[index]}`,
      `--advertise-client-urls=${this.urls[index]}`,
      `--listen-peer-urls=http://127.0.0.1:${member.peerPort}`,
      "--bcrypt-cost=4",
      ...(tls ? [...files, "--client-cert-auth"] : []),
      ...flags,
    ]);
  }

  /** One step of a rolling upgrade or downgrade. */
  async replace(index, version) {
    this.#members[index].program = await programOf(version);
    await this.kill(index, "SIGTERM");
    this.restart(index);
    await this.awaitHealthy();
  }

  /** The end of the log of each member whose process has ended. */
  get crashes() {
    const ended = this.#members.filter(
      ({ process: { child } }) => (child.exitCode ?? child.signalCode) !== null,
    );
    return ended.map(({ process }) => /^panic.*/m.exec(process.log())?.[0] ?? process.log().slice(-1000));
  }

  kill(index, signal = "SIGKILL") {
    return this.#members[index].process.kill(signal);
  }

  signal(index, signal) {
    this.#members[index].process.child.kill(signal);
  }

  /** Its clients still reach the member. Without an index, ends the cut. */
  cutOff(index = undefined) {
    this.#cut = this.#members[index];
    for (const { socket, ends } of this.#peerSockets) if (ends.includes(this.#cut)) socket.destroy();
  }

  async leader() {
    const statuses = await Promise.all(this.addresses.map((_, index) => this.client(index).call("Status")));
    return statuses.findIndex(({ header, leader }) => header.memberId === leader);
  }

  /** Stops all members, and gives them the data of a snapshot. They keep their ids. */
  async restore(snapshot, flags = []) {
    await Promise.all(this.#members.map((_, index) => this.kill(index)));
    for (const [index, member] of this.#members.entries()) {
      const directory = join(this.#directory, member.name);
      rmSync(directory, { recursive: true });
      await etcdutlRestore(snapshot, directory, [...this.#identityOf(member), ...flags]);
      this.restart(index);
    }
    await this.awaitHealthy();
  }

  /** A member that refuses the caller has a leader, too. */
  async awaitHealthy() {
    for (const [index, url] of this.urls.entries()) {
      const answers = async () => {
        const { status, stderr } = await run(await this.#etcdctl("--command-timeout=1s get health", [url]));
        return status === 0 || stderr.includes("user name is empty");
      };
      await until(`etcd ${index} answers`, answers, 60_000, () => this.logOf(index).slice(-3000));
    }
  }

  async [Symbol.asyncDispose]() {
    for (const client of this.#clients) client[Symbol.dispose]();
    await Promise.all(this.#members.map((_, index) => this.kill(index)));
    for (const listener of this.#listeners) listener.close();
    for (const { socket } of this.#peerSockets) socket.destroy();
  }

  async #etcdctl(words, urls) {
    const { tls } = this;
    const files = tls ? [`--cacert=${tls.ca}`, `--cert=${tls.cert}`, `--key=${tls.key}`] : [];
    return [await goProgram("etcdctl"), `--endpoints=${urls}`, ...files, ...words.split(" ")];
  }

  #identityOf({ name, peerUrl }) {
    const all = this.#members.map((member) => `${member.name}=${member.peerUrl}`);
    return [`--name=${name}`, `--initial-advertise-peer-urls=${peerUrl}`, `--initial-cluster=${all}`];
  }

  /** The first request of a peer names the peer's own URL. */
  #proxyPeersOf(member) {
    const listener = createServer({ noDelay: true }, (socket) => {
      const connection = { socket, ends: [member] };
      this.#peerSockets.add(connection);
      socket.on("error", () => {}).on("close", () => this.#peerSockets.delete(connection));
      socket.once("data", (first) => {
        const head = first.toString("latin1").toLowerCase();
        connection.ends.push(
          ...this.#members.filter(({ peerUrl }) => head.includes(`x-peerurls: ${peerUrl}`)),
        );
        if (connection.ends.includes(this.#cut)) return socket.destroy();
        const far = connect({ port: member.peerPort, host: "127.0.0.1", noDelay: true });
        far.on("error", () => {}).on("close", () => socket.destroy());
        socket.on("close", () => far.destroy());
        far.write(first);
        socket.pipe(far).pipe(socket);
      });
    });
    this.#listeners.push(listener.listen(member.proxyPort, "127.0.0.1"));
  }
}
