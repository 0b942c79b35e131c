/** Real memory limits for servers. Needs root. */
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { binary, cleanEnvironment, codeOf } from "../../support/processes/binary.ts";
import { Cluster, type ClusterOptions } from "../../support/processes/cluster.ts";
import { track } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";

const ownGroups = readFileSync("/proc/self/cgroup", "utf8");

function parentInV1(controller: string): string | undefined {
  const path = new RegExp(`^\\d+:(?:\\w+,)*${controller}(?:,\\w+)*:(.*)`, "m").exec(ownGroups)?.[1];
  return path && join("/sys/fs/cgroup", controller, path);
}

const isV1 = parentInV1("memory") !== undefined;
/**
 * As a pod does, a member gets a share of the processors too, or other tests would starve its low-priority worker. In v2, a
 * cgroup with processes can have no children with limits, so the new ones go below the root.
 */
const parents = isV1 ? ["memory", "cpu"].flatMap((each) => parentInV1(each) ?? []) : ["/sys/fs/cgroup"];
const files = !isV1
  ? { limit: "memory.max", events: "memory.events", swap: "memory.swap.max" }
  : { limit: "memory.limit_in_bytes", events: "memory.oom_control", swap: "memory.swappiness" };
const wrapper = [
  "sh",
  "-c",
  'for g in $TEST_CGROUPS; do echo $$ > $g/cgroup.procs || exit; done; exec "$@"',
  "sh",
];

/** A cluster whose members each have a cgroup. */
export class LimitedCluster extends Cluster {
  readonly #names = this.servers.map(() => `kvraft-test-${crypto.randomUUID()}`);
  /** The cgroups that have the memory limits. */
  readonly #groups = this.#names.map((name) => join(parents[0]!, name));
  #peakMebibytes = 0;
  #command: Bun.Subprocess | undefined;

  constructor(mebibytes: readonly number[], options: ClusterOptions = {}) {
    // A member that waits for the disk to give its code back must not lose its leadership.
    const timings = { heartbeat: "100ms", electionMin: "2s", electionMax: "3s" };
    super({ nodes: mebibytes.length, timings, etcd: {}, ...options, wrapper });
    for (const [index, group] of this.#groups.entries()) {
      const all = parents.map((parent) => join(parent, this.#names[index]!));
      for (const each of all) mkdirSync(each);
      if (existsSync(join(group, files.swap))) writeFileSync(join(group, files.swap), "0");
      this.setLimit(index, mebibytes[index]!);
      this.servers[index]!.environment = { TEST_CGROUPS: all.join(" ") };
    }
  }

  setLimit(index: number, mebibytes: number): void {
    writeFileSync(join(this.#groups[index]!, files.limit), `${mebibytes * 2 ** 20}`);
  }

  /** Gives each member this share of one core, in periods of 100 ms, as Kubernetes does. */
  limitProcessors(share: number): void {
    const [file, quota] = [isV1 ? "cpu.cfs_quota_us" : "cpu.max", Math.round(share * 100_000)];
    for (const name of this.#names) writeFileSync(join(parents.at(-1)!, name, file), `${quota}`);
  }

  /** How many processes of each member the kernel has killed. */
  get kills(): number[] {
    return this.#groups.map((group) =>
      Number(/^oom_kill (\d+)/m.exec(readFileSync(join(group, files.events), "utf8"))![1]),
    );
  }

  /** The memory of each member's processes that the kernel cannot reclaim, in MiB. */
  get anonymousMebibytes(): number[] {
    return this.#groups.map(
      (group) =>
        Number(/^(?:rss|anon) (\d+)/m.exec(readFileSync(join(group, "memory.stat"), "utf8"))![1]) / 2 ** 20,
    );
  }

  /** Runs a command of the binary in the cgroup of the first member, and discards its stdout. */
  async runInside(args: readonly string[]): Promise<{ code: number; stderr: string; cpuMs: number }> {
    const env = cleanEnvironment(this.servers[0]!.environment);
    const child = track(
      Bun.spawn([...wrapper, binary, ...args], {
        cwd: this.directory,
        env,
        stdout: "ignore",
        stderr: "pipe",
      }),
    );
    this.#command = child;
    const [stderr] = await Promise.all([child.stderr.text(), child.exited]);
    return { code: codeOf(child), stderr, cpuMs: Number(child.resourceUsage()!.cpuTime.total) / 1000 };
  }

  async killCommand(): Promise<void> {
    this.#command?.kill("SIGKILL");
    await this.#command?.exited;
  }

  /** The highest resident size of any member so far, with the pages of its program. */
  measurePeak(): number {
    for (const { pid } of this.servers.filter(({ isRunning }) => isRunning)) {
      const kibibytes = Number(
        /^VmHWM:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1] ?? 0,
      );
      this.#peakMebibytes = Math.max(this.#peakMebibytes, Math.round(kibibytes / 1024));
    }
    return this.#peakMebibytes;
  }

  override kill9(index: number): Promise<void> {
    this.measurePeak();
    return super.kill9(index);
  }

  override async [Symbol.asyncDispose](): Promise<void> {
    await this.killCommand();
    await super[Symbol.asyncDispose]();
    for (const group of parents.flatMap((parent) => this.#names.map((name) => join(parent, name))))
      await until("an empty cgroup", () => readFileSync(join(group, "cgroup.procs"), "utf8") === "").then(
        () => rmdirSync(group),
      );
  }
}
