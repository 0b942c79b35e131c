import { closeSync, constants, fstatSync, openSync, writeFileSync } from "node:fs";
import type { Subprocess } from "bun";
import { BunDisk } from "../../env/disk/bun-disk.ts";
import type { DiskLock } from "../../env/disk/disk.ts";
import { endOfFile } from "../../env/disk/end-of-file.ts";
import { refuseEtcdDirectory } from "../../env/disk/etcd-directory.ts";
import { replaceFile } from "../../env/disk/replace-file.ts";
import { runtimeArguments } from "../../env/own-program.ts";
import { mayLackLocks } from "../../lib/advice.ts";
import { toUtf8 } from "../../lib/bytes.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { readIdentity } from "../../replica/datadir/identity.ts";
import { newClusterKey } from "../cert/key.ts";
import { type DevPlan, devConfigName, devConfigPath, devKeyPath, devServerConfig } from "./dev-plan.ts";
import { isListening } from "./port-reservation.ts";

/** The longest time, in ms, that `listen` waits for all servers to accept connections. */
const listenMsMax = 10_000;
/** A server that still runs this many milliseconds after SIGTERM gets SIGKILL. */
const stopMsMax = 5_000;

/**
 * The server processes that `kvraft dev` runs. They stop even if `kvraft dev` is killed: each server's stdin is a pipe from
 * this process, and a server stops when that pipe closes.
 */
export class DevCluster {
  readonly #plan: DevPlan;
  readonly #children: Subprocess[] = [];
  readonly #onEnd: (text: string) => void;
  /** The lock on the cluster's data directory. It prevents a second `kvraft dev` from using the same directory. */
  readonly #lock: DiskLock;
  #isStopping = false;
  #failure: string | undefined;

  /**
   * `lock` is the lock on `plan.dataDir`; `stop` releases it. `onEnd` is called with a message whenever a server process
   * exits unexpectedly.
   */
  constructor(plan: DevPlan, lock: DiskLock, onEnd: (text: string) => void) {
    this.#plan = plan;
    this.#lock = lock;
    this.#onEnd = onEnd;
  }

  /** Describes the first server process that exited unexpectedly. Undefined when none has. */
  get failure(): string | undefined {
    return this.#failure;
  }

  /**
   * Writes the configurations and starts the servers. Some servers may run even when this function throws, so the
   * caller must always call `stop`.
   */
  start(): void {
    const { dataDir, servers } = this.#plan;
    try {
      // Keep an existing cluster key, because a server that was added with --join may use a copy of it.
      const keyPath = devKeyPath(dataDir);
      if (Bun.file(keyPath).size === 0) writeFileSync(keyPath, newClusterKey(), { mode: 0o600 });
      const disk = new BunDisk();
      for (const me of servers.keys())
        replaceFile(disk, dataDir, devConfigName(me), toUtf8(devServerConfig(this.#plan, me)));
      for (const me of servers.keys()) this.#children.push(this.#spawn(me));
    } catch (error) {
      const text = `Cannot start a cluster in ${JSON.stringify(dataDir)}: ${messageOf(error)}`;
      throw new KvraftError("IO_ERROR", text, { cause: error });
    }
  }

  /** Waits until all servers accept connections. Gives up without an error when a server exits, or after `listenMsMax`. */
  async listen(): Promise<void> {
    const untilMs = performance.now() + listenMsMax;
    const { servers, httpPorts, etcdPorts = [], listen: host = "127.0.0.1" } = this.#plan;
    const left = new Set([...servers, ...[...httpPorts, ...etcdPorts].map((port) => ({ host, port }))]);
    while (left.size > 0 && this.#failure === undefined && performance.now() < untilMs) {
      for (const address of left) if (await isListening(address.port, address.host)) left.delete(address);
      if (left.size > 0) await Bun.sleep(20);
    }
  }

  /** Resolves when no server runs any more. */
  async ended(): Promise<void> {
    await Promise.all(this.#children.map((child) => child.exited));
  }

  /** Asks all servers to stop, and kills those that take too long. Returns when all of them have ended. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    for (const child of this.#children) child.kill("SIGTERM");
    using _ = setTimeout(() => {
      for (const child of this.#children) child.kill("SIGKILL");
    }, stopMsMax);
    await this.ended();
    this.#lock.release();
  }

  #spawn(me: number): Subprocess {
    const logFile = openLog(this.#logPath(me));
    try {
      const child = Bun.spawn({
        cmd: [
          process.execPath,
          ...runtimeArguments(),
          "server",
          devConfigPath(this.#plan.dataDir, me),
          "--exit-with-stdin",
        ],
        stdin: "pipe",
        stdout: logFile,
        stderr: logFile,
        env: withoutSettings(process.env),
        // Detach the server from the terminal, so that Ctrl-C at the interactive prompt does not stop it.
        detached: true,
      });
      child.exited.then(
        () => this.#ended(me, child),
        () => this.#ended(me, child),
      );
      return child;
    } finally {
      closeSync(logFile);
    }
  }

  #ended(me: number, child: Subprocess): void {
    if (this.#isStopping) return;
    const path = this.#logPath(me);
    const cause = child.signalCode ?? `status ${child.exitCode}: ${lastLine(path)}`;
    const text = `server${me + 1} ended (${cause}); its log: ${path}`;
    this.#failure ??= text;
    this.#onEnd(text);
  }

  #logPath(me: number): string {
    return `${this.#plan.dataDir}/server${me + 1}.txt`;
  }
}

/**
 * Returns the environment without the KVRAFT_* variables. They would override each server's configuration file, and could
 * give all servers the same `dataDir`, for example. KVRAFT_HTTP_HOSTS stays, for the name of a container.
 * The servers are open, also with --listen. `protocols` is a variable, so that 0.17.0 can still read their files.
 */
function withoutSettings(environment: NodeJS.ProcessEnv): Record<string, string | undefined> {
  const kept = Object.entries(environment).filter(
    ([name]) => !name.startsWith("KVRAFT_") || name === "KVRAFT_HTTP_HOSTS",
  );
  return { ...Object.fromEntries(kept), KVRAFT_SECURE: "false", KVRAFT_PROTOCOLS: "native,http,etcd" };
}

/** Opens a server's log file for appending. Throws unless it is a regular file. */
function openLog(path: string): number {
  const { O_APPEND, O_CREAT, O_NOFOLLOW, O_NONBLOCK, O_WRONLY } = constants;
  const file = openSync(path, O_WRONLY | O_APPEND | O_CREAT | O_NOFOLLOW | O_NONBLOCK, 0o644);
  if (fstatSync(file).isFile()) return file;
  closeSync(file);
  throw new Error(`${JSON.stringify(path)} is not a regular file; move it away`);
}

/** Returns the id of the cluster that a server's data directory belongs to, or undefined when it belongs to none yet. */
export function clusterOf(serverDirectory: string): string | undefined {
  const identity = readIdentity(new BunDisk(), serverDirectory);
  return identity?.state === "formed" || identity?.state === "joined" ? identity.clusterId : undefined;
}

/** Makes the directory if it does not exist, and locks it. Throws a KvraftError (LOCKED) when another `dev` uses it. */
export function lockDirectory(dataDir: string): DiskLock {
  const disk = new BunDisk();
  refuseEtcdDirectory(disk, dataDir, "start a cluster in", "server1.yml");
  disk.createFolder(dataDir);
  const lock = disk.lock(`${dataDir}/LOCK`);
  if (lock !== undefined) return lock;
  throw new KvraftError(
    "LOCKED",
    `Cannot start a cluster in ${JSON.stringify(dataDir)}: another kvraft dev runs there; ` +
      `stop it (kvraft dev --stop) or choose another --data-dir. ${mayLackLocks}`,
  );
}

function lastLine(path: string): string {
  const file = openSync(path, "r");
  try {
    return endOfFile(file, 64 * 1024)
      .trimEnd()
      .split("\n")
      .at(-1)!;
  } finally {
    closeSync(file);
  }
}
