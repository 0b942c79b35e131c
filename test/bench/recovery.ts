/**
 * The steps of a recovery, on one member of etcd and one of `kvraft etcd` with the same values of 2 KB, in turns.
 *
 * @benchmark Quorum recovery, the import from etcd, and saving and restoring a snapshot, interleaved with etcd (needs
 * Go): GB=0.2,2 (needs twelve times as much disk), ONLY=save,force,import,restore, ROUNDS=3, OTHERS=binary
 */
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { background, etcdTool, goProgram, outputOf } from "../e2e/outside/programs.ts";
import { binary } from "../support/processes/binary.ts";
import { freePorts } from "../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../support/processes/processes.ts";
import { until } from "../support/wait.ts";
import { median } from "./store/report.ts";
import { printTable, withSpread } from "./support/markdown.ts";
import { namesOption, numberOption, numbersOption } from "./support/options.ts";
import { awaitIdle, cpuMsOf } from "./support/processes.ts";

const valueBytes = 2000;
const [etcd, etcdctl, steps] = [
  await goProgram("etcd"),
  await goProgram("etcdctl"),
  await goProgram("steps"),
];
const etcdutl = await etcdTool("etcdutl");
const patiently = (what, holds, log) => until(what, holds, 900_000, log);

class Member {
  readonly directory = temporaryDirectory();
  readonly urls = freePorts(3).map((port) => `http://127.0.0.1:${port}`);
  readonly identity = [
    "--name=a",
    `--initial-cluster=a=${this.urls[1]}`,
    `--initial-advertise-peer-urls=${this.urls[1]}`,
  ];
  readonly dataDir = `--data-dir=${this.directory}/data`;
  command;
  server;

  constructor(command) {
    this.command = command;
  }

  get pid() {
    return this.server.child.pid;
  }

  /** Resolves after the first write. */
  async start(...flags) {
    const [url, peerUrl] = this.urls;
    const listeners = [
      `--listen-client-urls=${url}`,
      `--advertise-client-urls=${url}`,
      `--listen-peer-urls=${peerUrl}`,
    ];
    const quota = "--quota-backend-bytes=100000000000";
    this.server = background([
      ...this.command,
      ...this.identity,
      this.dataDir,
      ...listeners,
      quota,
      ...flags,
    ]);
    await patiently("a write succeeds", () => this.call("kv/put", { key: "AQ==" }), this.server.log);
  }

  async call(path, body) {
    const request = {
      method: "POST",
      body: JSON.stringify(body),
      signal: AbortSignal.timeout(500),
      keepalive: false,
    };
    return (await fetch(`${this.urls[0]}/v3/${path}`, request).catch(() => undefined))?.ok === true;
  }

  fill(keys) {
    const fill = {
      do: "fill",
      prefix: "/registry/pods/",
      keys,
      bytes: valueBytes,
      batch: 100,
      callers: 4,
      count: keys / 100,
    };
    return outputOf([steps, this.urls[0], JSON.stringify([fill])]);
  }

  /** Times `work`. The CPU time and the memory are the server's, with the work that follows in the background. */
  async measure(work, cpuMs = 0) {
    const beganMs = performance.now();
    await work();
    const wall = (performance.now() - beganMs) / 1000;
    await awaitIdle([this.pid], 500, 120_000);
    const kibibytes = Number(/^VmHWM:\s+(\d+)/m.exec(readFileSync(`/proc/${this.pid}/status`, "utf8"))[1]);
    return { wall, cpu: (cpuMsOf(this.pid) - cpuMs) / 1000, megabytes: (kibibytes * 1024) / 1e6 };
  }
}

async function measureCommand(command, env = {}) {
  const beganMs = performance.now();
  const child = Bun.spawn(command, { stdout: "ignore", stderr: "pipe", env: { ...process.env, ...env } });
  const problem = await child.stderr.text();
  if ((await child.exited) !== 0) throw new Error(problem);
  const { cpuTime, maxRSS } = child.resourceUsage();
  return {
    wall: (performance.now() - beganMs) / 1000,
    cpu: Number(cpuTime.total) / 1e6,
    megabytes: maxRSS / 1e6,
  };
}

function save(member, path) {
  rmSync(path, { force: true });
  return outputOf([
    etcdctl,
    `--endpoints=${member.urls[0]}`,
    "--command-timeout=900s",
    "snapshot",
    "save",
    path,
  ]);
}

/** Each gets a member that runs, and the files of `prepare`. */
const measures = {
  async save(member) {
    await member.server.kill("SIGTERM");
    await member.start();
    await awaitIdle([member.pid], 500, 120_000);
    return member.measure(() => save(member, join(member.directory, "saved.db")), cpuMsOf(member.pid));
  },
  async force(member) {
    // The flag counts once, and a cluster of one has nothing to force.
    await member.server.kill("SIGTERM");
    await member.start();
    await member.fill(2000);
    const learner = { peerURLs: [member.urls[2]], isLearner: true };
    await patiently("a learner is added", () => member.call("cluster/member/add", learner));
    await member.server.kill();
    return member.measure(() => member.start("--force-new-cluster"));
  },
  async import({ command }, { snapshot }) {
    const member = new Member(command);
    await outputOf([etcdutl, "snapshot", "restore", snapshot, member.dataDir, ...member.identity]);
    const result = await member.measure(() => member.start());
    await member.server.kill();
    rmSync(member.directory, { recursive: true });
    return result;
  },
  async restore({ command: [program] }, { snapshot, backup }) {
    const { directory, dataDir, identity } = new Member();
    const result = await (program === etcd
      ? measureCommand([etcdutl, "snapshot", "restore", snapshot, dataDir, ...identity])
      : measureCommand([program, "snapshot", "restore", backup, dataDir], {
          KVRAFT_SERVERS: "127.0.0.1:5001",
          KVRAFT_ME: "0",
        }));
    rmSync(directory, { recursive: true });
    return result;
  },
};

async function prepare(members, keys) {
  for (const member of members) {
    await member.start();
    await member.fill(keys);
    await awaitIdle([member.pid], 5000, 600_000);
  }
  const directory = temporaryDirectory();
  const files = { snapshot: join(directory, "etcd.db"), backup: join(directory, "backup.kvraft") };
  await save(members[0], files.snapshot);
  await outputOf([binary, "snapshot", "save", files.backup, "-e", new URL(members[1].urls[0]).host]);
  return files;
}

async function compare(gigabytes) {
  const others = process.env.OTHERS?.split(",") ?? [];
  const members = [[etcd], ...[binary, ...others].map((program) => [program, "etcd"])].map(
    (command) => new Member(command),
  );
  const files = await prepare(members, Math.round((gigabytes * 1e9) / valueBytes / 100) * 100);
  const rows = [];
  for (const name of namesOption("ONLY", Object.keys(measures))) {
    console.error(`Measuring ${name} with ${gigabytes} GB`);
    const results = members.map(() => []);
    for (let round = numberOption("ROUNDS", 3); round > 0; round--)
      for (const [at, member] of members.entries()) results[at].push(await measures[name](member, files));
    for (const [at, own] of results.entries())
      rows.push([
        `${name}, ${gigabytes} GB: ${["etcd", "kvraft", ...others][at]}`,
        ...["wall", "cpu", "megabytes"].map((figure) => median(own.map((result) => result[figure]))),
        withSpread(own.map(({ wall }, round) => wall / results[0][round].wall)),
      ]);
  }
  return rows;
}

for (const gigabytes of numbersOption("GB", [0.2, 2]))
  try {
    printTable(["", "wall s", "CPU s", "peak MB", "wall time / etcd's"], await compare(gigabytes));
  } finally {
    await cleanUp();
  }
process.exit();
