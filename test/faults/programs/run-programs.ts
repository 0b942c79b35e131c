import { rmSync } from "node:fs";
import { join } from "node:path";
import { Prng } from "../../../src/env/prng.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { track } from "../../support/processes/processes.ts";
import { checkLinearizable } from "../history/linearizability.ts";
import type { Operation } from "../history/operation.ts";

const program = join(import.meta.dir, "program.ts");
const stepsOfProgram = 250;
/** A program that runs longer than this, in ms, has failed, because it would never end. */
const programMsMax = 90_000;
/** A program may have this many more live bytes at its end. */
const grownBytesMax = 16 * 1024 * 1024;

export interface ProgramsReport {
  readonly problems: readonly string[];
  readonly summary: string;
  /** The number of puts, gets and deletes that succeeded. A history of failures alone is always linearizable. */
  readonly successes: number;
}

interface End {
  readonly calls: number;
  readonly cacheViews: number;
  readonly problems: readonly string[];
  readonly grownBytes: number;
}

/**
 * Runs one program after the other for the given time, while servers are killed and replaced. The last program may
 * continue with its steps for `overtimeMs` after that.
 */
export async function runPrograms(
  seed: number,
  durationMs: number,
  print: (line: string) => void,
  overtimeMs = Number.POSITIVE_INFINITY,
): Promise<ProgramsReport> {
  const prng = new Prng(seed);
  const problems: string[] = [];
  const counts = { programs: 0, calls: 0, operations: 0, successes: 0, cacheViews: 0 };
  await using cluster = await Cluster.start({ timings });
  const untilMs = performance.now() + durationMs;
  const harm = new Harm(cluster, prng);
  for (
    let number = seed;
    (performance.now() < untilMs || counts.successes === 0) && problems.length === 0;
    number++
  ) {
    const over = new AbortController();
    // In some runs a new cluster takes the place of the old one while the program runs. Then no later call of the
    // program may succeed.
    const harming = harm.run(prng.chance(1, 5), over.signal);
    const leftMs =
      counts.successes === 0 ? durationMs + overtimeMs : untilMs + overtimeMs - performance.now();
    const { operations, end, status } = await runProgram(number, harm.ports, leftMs);
    over.abort();
    await harming;
    counts.programs++;
    counts.operations += operations.length;
    counts.successes += operations.filter(({ outcome }) => outcome === "ok").length;
    counts.cacheViews += end?.cacheViews ?? 0;
    counts.calls += end?.calls ?? 0;
    const found = [...(end?.problems ?? []), ...problemsOf(operations, end, status)];
    found.push(...(await finalProblems(cluster, harm.ports, operations)));
    problems.push(...found.map((text) => `program ${number}: ${text}`));
    print(`program ${number}: ${end?.calls} calls, ${operations.length} of them checked`);
  }
  const { programs, calls, operations, successes } = counts;
  const { kills, replaced, made } = harm;
  const summary =
    `${programs} programs, ${calls} calls, ${operations} operations and ${counts.cacheViews} views of caches checked; ` +
    `${kills} kills, ${replaced} servers replaced, ` +
    `${made} new clusters at the same addresses`;
  return { problems, summary, successes };
}

const timings = { heartbeat: "20ms", electionMin: "150ms", electionMax: "300ms" };

async function runProgram(
  seed: number,
  ports: readonly number[],
  stepsMs: number,
): Promise<{ operations: Operation[]; end: End | undefined; status: number }> {
  const child = track(
    Bun.spawn(
      [process.execPath, program, String(seed), ports.join(","), String(stepsOfProgram), String(stepsMs)],
      {
        stdout: "pipe",
        stderr: "inherit",
      },
    ),
  );
  const timer = setTimeout(() => child.kill("SIGKILL"), programMsMax);
  const output = await child.stdout.text();
  const status = await child.exited;
  clearTimeout(timer);
  const lines = output.trim().split("\n");
  const said = lines
    .filter((line) => line !== "")
    .map((line) => JSON.parse(line) as Operation & { end?: unknown });
  const last = said.at(-1) as unknown as { end?: End };
  const end = typeof last?.end === "object" ? last.end : undefined;
  return { operations: end === undefined ? said : said.slice(0, -1), end, status };
}

function problemsOf(operations: readonly Operation[], end: End | undefined, status: number): string[] {
  const problems: string[] = [];
  if (status !== 0 || end === undefined)
    problems.push(`it ended with status ${status}, ${end === undefined ? "before" : "after"} its last line`);
  if (end !== undefined && end.grownBytes > grownBytesMax)
    problems.push(`its memory has grown by ${Math.round(end.grownBytes / 1e6)} MB`);
  const verdict = checkLinearizable(operations);
  if (!verdict.ok)
    problems.push(`the history of "${verdict.key}" is not linearizable:\n${verdict.explanation.join("\n")}`);
  return problems;
}

/**
 * Checks that the final values in this cluster fit what the program was told. The name of the cluster is a part of each
 * key.
 */
async function finalProblems(
  cluster: Cluster,
  ports: readonly number[],
  operations: readonly Operation[],
): Promise<string[]> {
  const client = cluster.client({ timeoutMs: 30_000 }, ports);
  await client.get("");
  const ours = operations.filter(({ key }) => key.startsWith(`${client.clusterId} `));
  const start = Math.max(0, ...ours.map(({ end }) => end)) + 1;
  const last = await Promise.all(
    [...new Set(ours.map(({ key }) => key))].map(async (key): Promise<Operation> => {
      const value = await client.get(key.slice(key.indexOf(" ") + 1));
      return { client: "final", operation: "get", key, value, start, end: start + 1, outcome: "ok" };
    }),
  );
  await client.close();
  const verdict = checkLinearizable([...ours, ...last]);
  return verdict.ok
    ? []
    : [`what is left of "${verdict.key}" does not fit:\n${verdict.explanation.join("\n")}`];
}

/** The servers of a cluster, and the faults that they suffer. */
class Harm {
  readonly #cluster: Cluster;
  readonly #prng: Prng;
  /** The numbers of the servers that are members now. */
  members = [0, 1, 2];
  kills = 0;
  replaced = 0;
  made = 0;

  constructor(cluster: Cluster, prng: Prng) {
    this.#cluster = cluster;
    this.#prng = prng;
  }

  get ports(): number[] {
    return this.members.map((index) => this.#cluster.ports[index]!);
  }

  /** Causes faults until the signal is aborted. At the end all members run. */
  async run(isAnew: boolean, signal: AbortSignal): Promise<void> {
    const prng = this.#prng;
    const anewAt = isAnew ? prng.int(1, 3) : Number.POSITIVE_INFINITY;
    for (let count = 1; !signal.aborted; count++) {
      await Bun.sleep(prng.int(100, 700));
      if (signal.aborted) break;
      if (count === anewAt) await this.#makeAnew();
      else if (prng.chance(1, 6)) await this.#replace();
      else await this.#kill();
    }
    await this.#cluster.awaitLeader();
  }

  async #kill(): Promise<void> {
    this.kills++;
    const index = this.#prng.pick(this.members);
    await this.#cluster.kill9(index);
    await Bun.sleep(this.#prng.int(0, 600));
    this.#cluster.restart(index);
  }

  /** Replaces a member by a new server at another port. */
  async #replace(): Promise<void> {
    const cluster = this.#cluster;
    const [old, via] = [this.members[0]!, this.members[1]!];
    const fresh = cluster.add();
    cluster.join(fresh, via);
    const pair = `${cluster.address(old)}=${cluster.address(fresh)}`;
    const endpoints = this.members.map((index) => cluster.address(index)).join(",");
    for (let tries = 0; tries < 20; tries++) {
      const { code } = await cluster.cli(["-e", endpoints, "--timeout", "10s", "member", "replace", pair]);
      if (code === 0) break;
      await Bun.sleep(300);
      if (tries === 19) throw new Error(`Cannot replace ${pair}`);
    }
    this.replaced++;
    this.members = [...this.members.slice(1), fresh];
    await cluster.kill9(old);
  }

  /** Starts a new cluster at the addresses of the first servers. */
  async #makeAnew(): Promise<void> {
    this.made++;
    const cluster = this.#cluster;
    for (const index of cluster.ports.keys()) await cluster.kill9(index);
    this.members = [0, 1, 2];
    for (const index of this.members) rmSync(cluster.dataDir(index), { recursive: true, force: true });
    for (const index of this.members) cluster.restart(index);
  }
}
