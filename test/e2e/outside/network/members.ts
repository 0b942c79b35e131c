/** Members of kvraft or of etcd on machines of their own. Tests talk to both through etcd's JSON gateway. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { withFaults } from "../../../support/injection/faults.ts";
import { binary } from "../../../support/processes/binary.ts";
import type { Machine } from "../../stock/machines.ts";
import { background, goProgram, run } from "../programs.ts";

export type System = "kvraft" | "etcd";

export interface MemberOptions {
  /** Another program of kvraft. */
  readonly program?: string;
  /** Further settings of kvraft. */
  readonly settings?: object;
  readonly env?: Record<string, string>;
}

export const base64 = (text: string) => Buffer.from(text).toString("base64");

/** Like `until`, with pauses that leave the processor to many cases at once. Resolves with whether the condition holds. */
export async function within(ms: number, holds: () => unknown): Promise<boolean> {
  for (const endMs = performance.now() + ms; performance.now() < endMs; await Bun.sleep(500))
    if (await holds()) return true;
  return Boolean(await holds());
}

export async function every<Each>(all: readonly Each[], holds: (each: Each) => unknown): Promise<boolean> {
  return (await Promise.all(all.map(holds))).every(Boolean);
}

export class Member {
  #process: ReturnType<typeof background> | undefined;
  #earlierLog = "";

  constructor(
    readonly system: System,
    readonly machine: Machine,
    readonly all: readonly Machine[],
    public options: MemberOptions = {},
  ) {}

  get log(): string {
    return this.#earlierLog + (this.#process?.log() ?? "");
  }

  async start(): Promise<void> {
    const { env = {} } = this.options;
    const command = this.system === "etcd" ? await this.#etcd() : withFaults(this.#kvraft(), env);
    this.#process = background([...this.machine.launcher, ...command], {
      env: { ...process.env, KVRAFT_SECURE: "false", ...env },
    });
  }

  async stop(signal = "SIGKILL"): Promise<void> {
    await this.#process?.kill(signal);
    this.#earlierLog = this.log;
    this.#process = undefined;
  }

  /** Resolves with the body of a successful answer. The request does not leave the machine. */
  async ask(path: string, body?: object, seconds = 2): Promise<string | undefined> {
    const curl = ["curl", "-sf", "--noproxy", "*", "-m", `${seconds}`, ...(body ? ["-d", "@-"] : [])];
    const url = `http://${this.machine.address}:2379${path}`;
    const { status, stdout } = await run([...this.machine.launcher, ...curl, url], {
      stdin: JSON.stringify(body ?? ""),
    });
    return status === 0 ? stdout : undefined;
  }

  async put(key: string, value = "v", seconds?: number): Promise<boolean> {
    return (await this.ask("/v3/kv/put", { key: base64(key), value: base64(value) }, seconds)) !== undefined;
  }

  /** Resolves with the keys that have the prefix, or with undefined if the read fails. */
  async keys(prefix: string, serializable = false): Promise<string[] | undefined> {
    const range = { key: base64(prefix), range_end: base64(`${prefix}~`), keys_only: true, serializable };
    const answer = await this.ask("/v3/kv/range", range);
    return answer && (JSON.parse(answer).kvs ?? []).map(({ key }) => `${Buffer.from(key, "base64")}`);
  }

  async isReady(): Promise<boolean> {
    return (await this.ask("/readyz")) !== undefined;
  }

  async status(): Promise<{ leads: boolean; term: number } | undefined> {
    const { header, leader, raftTerm } = JSON.parse((await this.ask("/v3/maintenance/status", {})) ?? "{}");
    return header && { leads: header.member_id === leader, term: Number(raftTerm) };
  }

  /** Runs a command of kvraft on this machine, against this member. */
  command(words: string[], options?: Parameters<typeof run>[1]) {
    return run([...this.machine.launcher, binary, "-e", `${this.machine.address}:5001`, ...words], options);
  }

  #kvraft(): string[] {
    const { address, directory } = this.machine;
    const config = {
      me: this.all.indexOf(this.machine),
      servers: this.all.map((each) => `${each.address}:5001`),
      dataDir: "data",
      etcd: { listen: `${address}:2379` },
      http: { listen: `${address}:8001`, allowWrites: true },
      ...this.options.settings,
    };
    writeFileSync(join(directory, "config.yml"), JSON.stringify(config));
    return [this.options.program ?? binary, "server", "config.yml"];
  }

  async #etcd(): Promise<string[]> {
    const { name, address } = this.machine;
    const cluster = this.all.map((each) => `${each.name}=http://${each.address}:2380`);
    return [
      ...[await goProgram("etcd"), `--name=${name}`, "--data-dir=data", `--initial-cluster=${cluster}`],
      ...["listen-peer", "initial-advertise-peer"].map((flag) => `--${flag}-urls=http://${address}:2380`),
      ...["listen-client", "advertise-client"].map((flag) => `--${flag}-urls=http://${address}:2379`),
    ];
  }
}

export interface Cluster extends AsyncDisposable {
  /** The leader at the start is the first. */
  readonly members: readonly Member[];
}

export async function startCluster(
  system: System,
  machines: readonly Machine[],
  optionsOf: (machine: Machine) => MemberOptions = () => ({}),
): Promise<Cluster> {
  const members = machines.map((machine) => new Member(system, machine, machines, optionsOf(machine)));
  const stop = async () => void (await Promise.all(members.map((member) => member.stop())));
  await Promise.all(members.map((member) => member.start()));
  let leader: Member | undefined;
  const hasFormed = await within(120_000, async () => {
    if (!(await every(members, (member) => member.isReady()))) return false;
    const statuses = await Promise.all(members.map((member) => member.status()));
    leader = members[statuses.findIndex((status) => status?.leads)];
    return leader;
  });
  if (!hasFormed) {
    await stop();
    throw new Error(`The cluster of ${system} has not formed:\n${members[0].log.slice(-2000)}`);
  }
  return { members: [leader, ...members.filter((each) => each !== leader)], [Symbol.asyncDispose]: stop };
}

/** The log lines of a leader that gives way because of its network. */
export const givesWay = /gives up the leadership.*(have reached no quorum|no voter can connect)/;

/** Returns a function that runs at most `count` tasks at a time. */
export function lanes(count: number) {
  const tails = Array.from({ length: count }, () => Promise.resolve());
  let next = 0;
  return <Result>(task: () => Promise<Result>): Promise<Result> => {
    const result = tails[next % count].then(task);
    tails[next++ % count] = result.then(
      () => {},
      () => {},
    );
    return result;
  };
}
