import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { type KVClient, KVError } from "../../../src/client/kv-client.ts";
import type { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { track } from "../../support/processes/processes.ts";
import { ServerProcess } from "../../support/processes/server-process.ts";
import type { Backup } from "./backup-faults.ts";
import { sleep } from "./sleep.ts";
import { descriptorsMax } from "./stranger-faults.ts";

/**
 * The last log line of a node that cannot write any more. SQLite does not name the reason, so its error code is
 * accepted, too.
 */
const saysFull = /Cannot .*(too large|EFBIG|SQLITE_IOERR_WRITE)/i;
/** The size limit of files on a full disk. It is smaller than each log segment, and leaves room for the last log lines. */
const fullDiskFileBytes = 4096;

/** The time limit for an orderly stop. It is longer than the time that a node waits for connections without progress. */
const stopMsMax = 20_000;
/** The time limit for the first log line of a node. */
const beginMsMax = 5_000;

/**
 * The time limit for the status of all nodes. It is short, because paused nodes do not answer and the next fault must
 * begin soon.
 */
const statusMsMax = 250;

/** The time limit of a leadership transfer, which includes new TLS connections and an election. */
const transferMsMax = 2_000;

/**
 * The wrapper of each server process. It limits the descriptors. It also ignores SIGXFSZ, so that a write beyond the
 * size limit of a file fails like a write to a full disk. `exec` keeps the process id.
 */
export const limitedWrapper = ["sh", "-c", `trap "" XFSZ; ulimit -n ${descriptorsMax}; exec "$@"`, "sh"];

/** Returns the directory whose files make a node's disk hang, see `test/support/injection/faults.ts`. */
export function hangsDirectoryOf(cluster: Cluster, index: number): string {
  return join(cluster.directory, `hangs${index + 1}`);
}

/** Makes the next starts of a node obey that directory. */
export function prepareHangs(cluster: Cluster, index: number): void {
  const server = cluster.servers[index]!;
  mkdirSync(hangsDirectoryOf(cluster, index), { recursive: true });
  server.environment = {
    ...server.environment,
    KVRAFT_TEST_HANGS: hangsDirectoryOf(cluster, index),
  };
}

/** The store syncs only when a memtable is full, which takes some seconds between the other faults. */
const hangWaitMs = 15_000;

/** The exit statuses of a node that was removed from the cluster, and of a node whose directory was set back. */
const [removedStatus, refusedStatus] = [2, 2];
const saysRemoved = "was removed from the cluster";

/**
 * The server processes, and what the faults do to them. This class knows which nodes exist, which ones a fault may hit,
 * and which ones a fault has stopped. `look` throws when a node has ended for another reason. Only a removed node may
 * end by itself.
 */
export class Nodes {
  readonly cluster: Cluster;
  /** Whether this machine has `prlimit`, which makes a disk look full. */
  readonly canFillDisks = Bun.which("prlimit") !== null;
  /** The number of nodes that a full disk has stopped. */
  stoppedByDisk = 0;
  /** The number of snapshot transfers that a fault has interrupted. */
  transfersHit = 0;
  /** The number of directories that were set back to a copy at the end, and were refused. */
  setBack = 0;
  /** The number of servers that ran on a copied directory beside the original, and were not admitted. */
  copiesBeside = 0;
  /** The number of backups that were begun, the last complete one, and the number of keys that were read from it. */
  backupCount = 0;
  backup: Backup | undefined = undefined;
  restoredKeys = 0;
  /** The number of members whose directory was replaced by a restored one, and stayed outside of the cluster. */
  restoredMembers = 0;
  /** The number of leaders that transferred their leadership on request. */
  handedOver = 0;
  readonly #observer: KVClient;
  /** The members, and the servers that are joining. */
  readonly #present: Set<number>;
  /** The removed nodes that have ended. */
  readonly #gone = new Set<number>();
  /** The servers that start with `--join`. */
  readonly #joined = new Set<number>();
  /** The servers that have joined and are not known to be voters yet. */
  readonly #learners = new Set<number>();
  /** The nodes that are being removed, or were removed and have not ended yet. */
  readonly #leaving = new Set<number>();
  readonly #taken = new Set<number>();
  readonly #down = new Set<number>();
  readonly #fullDisks = new Set<number>();
  /** The length of each log at the last start of the node. */
  readonly #logMarks = new Map<number, number>();

  constructor(cluster: Cluster) {
    this.cluster = cluster;
    this.#present = new Set(cluster.ports.keys());
    this.#observer = cluster.client({ timeoutMs: statusMsMax });
  }

  /** The nodes that are not being removed. */
  get members(): number[] {
    return [...this.#present].filter((index) => !this.#leaving.has(index));
  }

  /** All nodes that have not ended, also those that are being removed. */
  get present(): number[] {
    return [...this.#present];
  }

  get minority(): number {
    return (this.members.length - 1) >> 1;
  }

  /** The members that no fault holds. */
  get free(): number[] {
    return this.members.filter((index) => !this.#taken.has(index));
  }

  /** The number of nodes that ended because they were removed. */
  get goneCount(): number {
    return this.#gone.size;
  }

  isGone(index: number): boolean {
    return this.#gone.has(index);
  }

  /** Whether a fault holds the node, so that it may be down or unreachable. */
  isHeld(index: number): boolean {
    return this.#taken.has(index);
  }

  async released(index: number, signal: AbortSignal): Promise<void> {
    while (this.isHeld(index) && !signal.aborted) await sleep(50, signal);
  }

  /** Starts a new server, which asks a member to join. This member is not `notVia`. */
  join(index: number, notVia: number): void {
    this.#joined.add(index);
    this.#learners.add(index);
    this.#startJoined(index, notVia);
    this.#present.add(index);
  }

  /** Whether the node may be a learner. An operator can make it a voter at any time. */
  mayBeLearner(index: number): boolean {
    return this.#learners.has(index);
  }

  /** Notes that the node is a voter. */
  becameVoter(index: number): void {
    this.#learners.delete(index);
  }

  /** Notes that a node is being removed, so that it may end by itself. */
  expectEnd(index: number): void {
    this.#leaving.add(index);
  }

  /** Returns the node that claims to lead. If there are several, the highest term counts. */
  async leader(): Promise<number | undefined> {
    const nodes = await this.#observer.status();
    const leaders = nodes.filter(({ role }) => role === "leader");
    const newest = leaders.toSorted((one, other) => (other.term ?? 0) - (one.term ?? 0))[0];
    const index = this.members.find((each) => this.cluster.address(each) === newest?.address);
    return index;
  }

  /** Asks the leader to transfer its leadership to any node. The leader may refuse, and there may be no leader. */
  async handOver(): Promise<void> {
    try {
      await this.#observer.transferLeadership(undefined, { timeoutMs: transferMsMax });
      this.handedOver++;
    } catch (error) {
      if (!(error instanceof KVError)) throw error;
    }
  }

  /** Reserves these nodes for one fault. Returns false when the list is empty, or when another fault holds one of them. */
  take(indexes: readonly number[]): boolean {
    if (indexes.length === 0 || indexes.some((index) => this.#taken.has(index))) return false;
    for (const index of indexes) this.#taken.add(index);
    return true;
  }

  giveBack(indexes: readonly number[]): void {
    for (const index of indexes) this.#taken.delete(index);
  }

  /**
   * Makes a server with a copy of a node's directory at a new port, and returns it with the flags for its start. Does not
   * start it.
   */
  copyOf(index: number, dataDir: string): { readonly server: ServerProcess; readonly flags: string[] } {
    const path = join(this.cluster.directory, `copy of ${index + 1}`);
    const { configPath } = this.cluster.servers[index]!;
    const config = JSON.parse(readFileSync(configPath, "utf8"));
    config.servers[config.me].port = freePorts(1)[0];
    config.servers[config.me].peerPort &&= freePorts(1)[0];
    writeFileSync(`${path}.yml`, JSON.stringify({ ...config, dataDir }));
    const via = this.members.find((each) => each !== index);
    const isJoined = this.#joined.has(index) && via !== undefined;
    const flags = isJoined ? ["--join", this.cluster.address(via)] : [];
    return { server: new ServerProcess(`${path}.yml`, `${path}.txt`, limitedWrapper), flags };
  }

  /** Throws when a node has ended and no fault has ended it. */
  look(): void {
    for (const index of this.present) {
      const server = this.cluster.servers[index]!;
      if (server.isRunning || this.#down.has(index)) continue;
      if (this.#leaving.has(index) && this.#hasLeft(index)) continue;
      const log = server.log.trimEnd();
      const lastLine = log.slice(log.lastIndexOf("\n") + 1);
      if (!this.#fullDisks.has(index) || !saysFull.test(lastLine))
        throw new Error(
          `Node ${index + 1} ended, and no fault had ended it. Its last words:\n${log.slice(-3000)}`,
        );
      this.#down.add(index);
      this.stoppedByDisk++;
    }
  }

  /** Returns the whole log of a node. */
  logOf(index: number): string {
    const path = this.#earlierLogPath(index);
    return (existsSync(path) ? readFileSync(path, "utf8") : "") + this.cluster.logOf(index);
  }

  async kill(index: number): Promise<void> {
    this.#down.add(index);
    await this.cluster.kill9(index);
  }

  start(index: number): void {
    this.#down.delete(index);
    if (this.isGone(index)) return;
    this.#logMarks.set(index, this.logOf(index).length);
    if (this.#joined.has(index)) this.#startJoined(index, index);
    else this.cluster.restart(index);
  }

  /**
   * Starts a node whose directory was set back, and stops it again. Returns whether the others refused it. A refused node
   * ends by itself or logs the refusal. It only logs the refusal when its list of members is too old to find a leader
   * that could quarantine its directory.
   */
  async isRefused(index: number, timeoutMs: number): Promise<boolean> {
    const server = this.cluster.servers[index]!;
    const mark = this.logOf(index).length;
    if (this.#joined.has(index)) this.#startJoined(index, index);
    else server.start();
    const untilMs = performance.now() + timeoutMs;
    const isTold = () => /refuses this process/.test(this.logOf(index).slice(mark));
    while (server.isRunning && !isTold() && performance.now() < untilMs) await Bun.sleep(50);
    const isEnded = !server.isRunning && server.status === refusedStatus;
    await this.kill(index);
    return isEnded || isTold();
  }

  /** Stops a node with SIGTERM. Throws when it does not end in an orderly way. */
  async stop(index: number): Promise<void> {
    const server = this.cluster.servers[index]!;
    await this.#hasBegun(index);
    this.#down.add(index);
    server.signal("SIGTERM");
    const status = await server.ended(stopMsMax);
    if (status !== 0 && !(this.#leaving.has(index) && status === removedStatus))
      throw new Error(
        `Node ${index + 1} ended with ${status} after SIGTERM, 0 was expected:\n${server.log.slice(-3000)}`,
      );
  }

  /**
   * Suspends a node. The returned function lets it continue. The node also continues when this process ends. Otherwise
   * it would stay suspended for ever.
   */
  pause(index: number): () => void {
    const { pid } = this.cluster.servers[index]!;
    const guard = track(
      Bun.spawn(["sh", "-c", 'read -r _; kill -CONT "$1"', "sh", String(pid)], {
        stdin: "pipe",
        stdout: "ignore",
        stderr: "ignore",
      }),
    );
    this.cluster.pause(index);
    return () => {
      this.cluster.resume(index);
      void guard.stdin.end();
    };
  }

  /** Makes the disk of a running node look full. Its old log is moved to another file, so that the last lines have room. */
  fillDisk(index: number): void {
    const server = this.cluster.servers[index]!;
    appendFileSync(this.#earlierLogPath(index), server.log);
    truncateSync(server.logPath);
    this.#fullDisks.add(index);
    const limit = Bun.spawnSync([
      "prlimit",
      "--pid",
      String(server.pid),
      `--fsize=${fullDiskFileBytes}:${fullDiskFileBytes}`,
    ]);
    if (limit.exitCode !== 0)
      throw new Error(`Cannot limit the files of node ${index + 1}: ${limit.stderr.toString()}`);
  }

  /** Ends the full disk, and restarts the node, also when it has not tried to write. */
  async emptyDisk(index: number): Promise<void> {
    this.look();
    await this.kill(index);
    this.#fullDisks.delete(index);
    this.start(index);
  }

  /**
   * Makes the syncs of a node's store, or the writes of its log, hang until `endHangs`. Resolves when a call hangs, or after
   * `hangWaitMs`.
   */
  async hang(index: number, what: "store" | "log"): Promise<void> {
    const path = join(hangsDirectoryOf(this.cluster, index), what);
    writeFileSync(path, "");
    const endMs = performance.now() + hangWaitMs;
    while (!existsSync(`${path}-held`) && performance.now() < endMs) await Bun.sleep(50);
  }

  /** Ends the hanging calls of a node. Returns whether there were any. */
  endHangs(index: number): boolean {
    const directory = hangsDirectoryOf(this.cluster, index);
    for (const what of ["store", "log"]) rmSync(join(directory, what), { force: true });
    const held = ["store-held", "log-held"].map((name) => join(directory, name)).filter(existsSync);
    for (const path of held) rmSync(path);
    return held.length > 0;
  }

  #startJoined(index: number, notVia: number): void {
    const via = this.members.find((each) => each !== index && each !== notVia);
    if (via === undefined) throw new Error("There is nobody who could let a server in");
    this.cluster.join(index, via);
  }

  /** Waits until a new process handles signals. Its first info line shows that; warnings about its settings come earlier. */
  async #hasBegun(index: number): Promise<void> {
    const untilMs = performance.now() + beginMsMax;
    const hasInfoLine = () => /^\S+ info /m.test(this.logOf(index).slice(this.#logMarks.get(index)));
    while (!hasInfoLine() && performance.now() < untilMs) await Bun.sleep(20);
  }

  /** Notes that a removed node has ended, and returns true. Returns false when it has ended for another reason. */
  #hasLeft(index: number): boolean {
    const server = this.cluster.servers[index]!;
    if (server.status !== removedStatus || !server.log.slice(-2000).includes(saysRemoved)) return false;
    this.#present.delete(index);
    this.#gone.add(index);
    this.#leaving.delete(index);
    return true;
  }

  #earlierLogPath(index: number): string {
    return this.cluster.servers[index]!.logPath.replace(/\.txt$/, ".earlier.txt");
  }
}
