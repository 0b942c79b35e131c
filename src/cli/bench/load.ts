import type { Clock } from "../../env/clock.ts";
import { Task } from "../../env/tasks/scope.ts";
import { failedOutcomeOf } from "../exit-status.ts";
import { Latencies, type LatencySummary } from "./latencies.ts";
import type { BenchRequestKind } from "./workload.ts";

export interface LoadOptions<Connection> {
  readonly clock: Clock;
  readonly workload: {
    nextKind(): BenchRequestKind;
    send(kind: BenchRequestKind, connection: Connection): PromiseLike<unknown>;
  };
  /** The connections to the cluster. The simulated clients (see `clients`) are spread evenly over them. */
  readonly connections: readonly Connection[];
  /** The number of simulated clients. Each has at most one request in flight. */
  readonly clients: number;
  /** Target requests per second, over all clients. If undefined, each client sends again as soon as it gets a reply. */
  readonly rate?: number | undefined;
}

/**
 * The results of one benchmark. The latency statistics include failed requests. They also include requests that were
 * scheduled but never sent: the latency of such a request is the time that it has waited.
 */
export interface LoadResult extends LatencySummary {
  /** The number of requests that succeeded. */
  readonly operations: number;
  readonly failures: number;
  /** How many scheduled requests were never sent, because all clients were busy. Always 0 without a `rate`. */
  readonly unsent: number;
  readonly seconds: number;
  readonly perSecond: number;
  /** The processor time of this process for each operation, in microseconds. */
  readonly clientCpuUs: number;
}

/**
 * `#recordUnsent` records the latency of requests that were due but never sent. It splits them into at most this many
 * groups, and computes one latency per group. Handling each request would be too slow: a benchmark that cannot reach its
 * `rate` may leave billions of requests unsent.
 */
const unsentGroupsMax = 10_000;

/**
 * Sends the requests of one benchmark run and measures them. If `rate` is set, requests follow a fixed schedule, and latency
 * is measured from the scheduled time. So when a server stalls, the latency also includes the time that a request waits to
 * be sent.
 */
export class Load<Connection> {
  readonly latencies = new Latencies();
  readonly latenciesByKind = new Map<BenchRequestKind, Latencies>();
  operations = 0;
  failures = 0;
  firstFailure: unknown;
  readonly #options: LoadOptions<Connection>;
  /** One callback per idle client. Calling it makes that client send the request that was scheduled for `dueMs`. */
  readonly #idle: ((dueMs: number) => void)[] = [];
  readonly #ended = Promise.withResolvers<void>();
  #startMs = 0;
  #stopMs: number | undefined;
  #sent = 0;
  readonly #sending: Task;
  #refusal: unknown;

  constructor(options: LoadOptions<Connection>) {
    this.#options = options;
    this.#sending = new Task(options.clock, () => void this.#sendDue(options.clock.monotonicMs()));
  }

  /**
   * Sends requests for `seconds` or until `stop` is called, and then waits for the replies. A request that times out only
   * counts as a failure. If the servers refuse a request, this method rejects, because they would refuse the next one, too.
   */
  async run(seconds: number): Promise<LoadResult> {
    const { clock, clients, connections } = this.#options;
    for (let at = 0; at < clients; at++) this.#addClient(connections[at % connections.length]!);
    const cpuBefore = process.cpuUsage();
    this.#startMs = clock.monotonicMs();
    const deadline = clock.after(seconds * 1000, () => this.stop());
    this.#sendDue(this.#startMs);
    await this.#ended.promise;
    deadline.cancel();
    if (this.#refusal !== undefined) throw this.#refusal;
    const { user, system } = process.cpuUsage(cpuBefore);
    const { operations, failures } = this;
    const tookSeconds = (clock.monotonicMs() - this.#startMs) / 1000;
    return {
      operations,
      failures,
      unsent: this.#recordUnsent(),
      seconds: tookSeconds,
      perSecond: operations / tookSeconds,
      ...this.latencies.summary(),
      clientCpuUs: (user + system) / Math.max(1, operations),
    };
  }

  stop(): void {
    const nowMs = this.#options.clock.monotonicMs();
    this.#sendDue(nowMs);
    this.#stopMs ??= nowMs;
    this.#sending.cancel();
    this.#endIfIdle();
  }

  #addClient(connection: Connection): void {
    const { clock, workload } = this.#options;
    let kind: BenchRequestKind;
    let sinceMs = 0;
    const send = (dueMs: number) => {
      sinceMs = dueMs;
      kind = workload.nextKind();
      workload.send(kind, connection).then(succeeded, failed);
    };
    const settled = () => {
      const nowMs = clock.monotonicMs();
      this.latencies.add(nowMs - sinceMs);
      if (!this.latenciesByKind.has(kind)) this.latenciesByKind.set(kind, new Latencies());
      this.latenciesByKind.get(kind)!.add(nowMs - sinceMs);
      this.#idle.push(send);
      this.#sendDue(nowMs);
      this.#endIfIdle();
    };
    const succeeded = () => {
      this.operations++;
      settled();
    };
    const failed = (error: unknown) => {
      this.#countFailure(error);
      // Yield to the event loop. Otherwise requests that fail immediately would loop forever and starve the timers.
      clock.soon(settled);
    };
    this.#idle.push(send);
  }

  #countFailure(error: unknown): void {
    this.failures++;
    this.firstFailure ??= error;
    const outcome = failedOutcomeOf(error);
    if (outcome === "not-done" || outcome === "unknown") return;
    this.#refusal ??= error;
    this.stop();
  }

  #sendDue(nowMs: number): void {
    const { rate } = this.#options;
    while (this.#stopMs === undefined && this.#idle.length > 0) {
      const dueMs = rate === undefined ? nowMs : this.#dueMs(this.#sent, rate);
      if (dueMs > nowMs) return this.#sending.restart(dueMs - nowMs);
      this.#sent++;
      this.#idle.shift()!(dueMs);
    }
  }

  #dueMs(request: number, rate: number): number {
    return this.#startMs + (request * 1000) / rate;
  }

  #endIfIdle(): void {
    if (this.#stopMs !== undefined && this.#idle.length === this.#options.clients) this.#ended.resolve();
  }

  /**
   * Returns how many scheduled requests were never sent, and adds their waiting times to `latencies`. Requests stay unsent
   * when the benchmark cannot reach its `rate`.
   */
  #recordUnsent(): number {
    const { clock, rate } = this.#options;
    if (rate === undefined) return 0;
    const due = Math.max(this.#sent, Math.ceil(((this.#stopMs! - this.#startMs) * rate) / 1000));
    const group = Math.ceil((due - this.#sent) / unsentGroupsMax);
    for (let request = this.#sent; request < due; request += group)
      this.latencies.add(clock.monotonicMs() - this.#dueMs(request, rate), Math.min(group, due - request));
    return due - this.#sent;
  }
}
