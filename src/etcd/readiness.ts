import type { Timer } from "../env/clock.ts";
import { roleRefusalOf } from "../kv/standby/refusal.ts";
import type { EtcdHost, PortMonitor } from "../service/port-host.ts";

const checkEveryMs = 20;
/** A member that is ready otherwise waits at most this many ms for the list of members to name its URL. */
const publishMsMax = 3_000;

/**
 * Whether the present node has been ready once. etcd's clients send calls to every member that completes a handshake, so
 * the port completes none before, and none while the cluster is fenced. A member that loses its quorum later keeps
 * serving what needs none.
 */
export class Readiness {
  readonly #host: EtcdHost;
  readonly #atFence: (() => void)[] = [];
  readonly #waiting = new Set<() => void>();
  #hasBeenReady = false;
  #isStopped = false;
  #healthyAtMs: number | undefined;
  #timer: Timer | undefined;

  constructor(host: EtcdHost) {
    this.#host = host;
  }

  start(): void {
    this.#host.services.atChange(() => {
      this.#hasBeenReady = false;
      this.#healthyAtMs = undefined;
      this.#checkLater();
    });
    this.#checkLater();
  }

  /** Calls `run` when a cluster that was ready is fenced. */
  atFence(run: () => void): void {
    this.#atFence.push(run);
  }

  /** The answer to all calls while the cluster is fenced. */
  get fence(): string | undefined {
    const record = this.#host.services.member?.standby.record;
    return record?.role === "fenced" ? roleRefusalOf(record).text : undefined;
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    for (const wake of this.#waiting) wake();
  }

  get isReady(): boolean {
    if (this.fence !== undefined) return false;
    this.#hasBeenReady ||= !this.#isStopped && this.#isReadyNow();
    return this.#hasBeenReady;
  }

  /** The checks of the probes. */
  checks(kind: "live" | "ready"): ReturnType<PortMonitor["checks"]> {
    const checks = this.#host.monitor.checks(kind);
    if (kind === "live" || this.isReady || checks.some(({ isOk }) => !isOk)) return checks;
    if (this.fence !== undefined)
      return [...checks, { name: "role", isOk: false, reason: "This cluster is fenced" }];
    return [
      ...checks,
      { name: "published", isOk: false, reason: "The list of members does not name this port yet" },
    ];
  }

  /** Resolves with true when the member is ready, or with false if the client, the time or the server ends first. */
  async wait(signal: AbortSignal, timeoutMs?: number): Promise<boolean> {
    if (!this.isReady && !this.#isStopped && !signal.aborted) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const wake = (): void => resolve();
      const timer = timeoutMs === undefined ? undefined : this.#host.env.clock.after(timeoutMs, wake);
      this.#waiting.add(wake);
      signal.addEventListener("abort", wake);
      await promise;
      signal.removeEventListener("abort", wake);
      this.#waiting.delete(wake);
      timer?.cancel();
    }
    return this.#hasBeenReady && this.fence === undefined;
  }

  #isReadyNow(): boolean {
    const { services, monitor, address, env } = this.#host;
    const { member } = services;
    if (member === undefined) return false;
    const nowMs = env.clock.monotonicMs();
    if (monitor.checks("ready").every(({ isOk }) => isOk)) this.#healthyAtMs ??= nowMs;
    if (this.#healthyAtMs === undefined) return false;
    const own = services.parts.status.members.find(({ nodeId }) => nodeId === member.nodeId);
    return own?.etcdUrl === address.etcdUrl || nowMs - this.#healthyAtMs >= publishMsMax;
  }

  #awaitFence(): void {
    const forget = this.#host.services.parts.standby.atChange(() => {
      if (this.fence === undefined) return;
      forget();
      for (const run of this.#atFence) run();
      this.#checkLater();
    });
  }

  #checkLater(): void {
    this.#timer?.cancel();
    if (this.#isStopped) return;
    this.#timer = this.#host.env.clock.after(checkEveryMs, () => {
      if (!this.isReady) return this.#checkLater();
      this.#host.log("info", "ready to serve client requests");
      this.#awaitFence();
      for (const wake of this.#waiting) wake();
    });
  }
}
