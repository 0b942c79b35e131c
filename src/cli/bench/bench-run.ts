import { BunClock } from "../../env/bun-clock.ts";
import { messageOf } from "../../lib/error.ts";
import { shellWord } from "../../lib/text.ts";
import type { Client, Context, Settings } from "../context.ts";
import { exitStatus, type InterruptStatus } from "../exit-status.ts";
import { ProgressLine } from "../output/progress-line.ts";
import type { BenchPlan } from "./bench-flags.ts";
import { benchJson, benchText, formatMs } from "./bench-report.ts";
import { Load } from "./load.ts";
import { Workload } from "./workload.ts";

const liveLineMs = 500;

/** The steps of `kvraft bench`: connect, write the keys, warm up, measure, delete the keys. */
export class BenchRun {
  readonly #context: Context;
  readonly #plan: BenchPlan;
  /** The client that creates the benchmark's keys and deletes them afterwards. Measured requests use `#connections`. */
  readonly #client: Client;
  readonly #connections: Client[] = [];
  readonly #workload: Workload;
  readonly #line: ProgressLine;
  #load: Load<Client> | undefined;
  #interruption: InterruptStatus | undefined;

  constructor(context: Context, plan: BenchPlan, client: Client) {
    this.#context = context;
    this.#plan = plan;
    this.#client = client;
    this.#workload = new Workload(plan);
    this.#line = new ProgressLine(context.stderr);
  }

  /** Runs the benchmark, prints its report, and returns the exit status. */
  async run(format: Settings["format"]): Promise<number> {
    // The benchmark deletes its keys at the end. Try that deletion now, to fail early if the user lacks the permission.
    await this.#client.deleteRange({ prefix: this.#plan.prefix });
    const release = this.#context.onInterrupt((status) => {
      this.#interruption = status;
      this.#load?.stop();
      this.#note(`stopping; deleting the keys that begin with ${this.#plan.prefix}`);
    });
    try {
      await this.#prepare();
      const status = this.#interruption ?? (await this.#measure(format));
      return this.#interruption ?? status;
    } finally {
      await this.#cleanUp().finally(release);
    }
  }

  async #prepare(): Promise<void> {
    const { connections, prefix, mix, keyCount, warmUpSeconds } = this.#plan;
    const goesOn = (text: string) => {
      this.#line.show(() => text);
      return this.#interruption === undefined;
    };
    if (mix.get || mix.scan || mix.txn)
      await this.#workload.fill(this.#client, (done) => goesOn(`writing key ${done} of ${keyCount}`));
    for (let at = 0; at < connections && goesOn(`opening connection ${at + 1} of ${connections}`); at++) {
      this.#connections.push(this.#client.duplicate());
      // Send one request before measuring, so that finding the leader and logging in do not count as latency.
      await this.#connections[at]!.getBytes(prefix);
    }
    if (warmUpSeconds > 0 && this.#interruption === undefined)
      await this.#runLoad("warming up", warmUpSeconds);
  }

  async #measure(format: Settings["format"]): Promise<number> {
    const { load, result } = await this.#runLoad("measuring", this.#plan.seconds);
    this.#context.stdout.write((format === "json" ? benchJson : benchText)(this.#plan, load, result));
    if (result.failures === 0) return exitStatus.done;
    this.#note(`the first of the failed requests: ${messageOf(load.firstFailure)}`);
    return exitStatus.negative;
  }

  async #runLoad(what: string, seconds: number) {
    const { clients, rate } = this.#plan;
    const clock = new BunClock();
    const load = new Load({ clock, workload: this.#workload, connections: this.#connections, clients, rate });
    this.#load = load;
    const startMs = clock.monotonicMs();
    let last = { ms: startMs, operations: 0 };
    const liveText = () => {
      const now = { ms: clock.monotonicMs(), operations: load.operations };
      const perSecond = Math.round((1000 * (now.operations - last.operations)) / (now.ms - last.ms));
      last = now;
      const time = `${Math.floor((now.ms - startMs) / 1000)} of ${seconds} s`;
      const p99 = formatMs(load.latencies.summary().p99Ms);
      return `${what}, ${time}: ${perSecond} requests/s, p99 ${p99}, ${load.failures} failed`;
    };
    using _ = setInterval(() => this.#line.show(liveText), liveLineMs);
    try {
      return { load, result: await load.run(seconds) };
    } finally {
      this.#line.clear();
    }
  }

  async #cleanUp(): Promise<void> {
    const { prefix } = this.#plan;
    // Close the benchmark's connections first, so that a retried write cannot recreate a key after the cleanup.
    await Promise.all(this.#connections.map((connection) => connection.close()));
    this.#line.show(() => "deleting the keys");
    try {
      await this.#client.deleteRange({ prefix });
      this.#line.clear();
    } catch (error) {
      this.#note(
        `keys of this run may be left; remove them with: kvraft delete --prefix ${shellWord(prefix)}`,
      );
      throw error;
    }
  }

  #note(text: string): void {
    this.#line.clear();
    this.#context.stderr.write(`kvraft: ${text}\n`);
  }
}
