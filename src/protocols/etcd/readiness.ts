import type { HealthCheck, Probe } from "../../api/conditions.ts";
import type { LogLevel } from "../../config/config.ts";
import { type Scope, Task } from "../../env/tasks/scope.ts";
import { Wakeup } from "../../env/tasks/wakeup.ts";
import { roleRefusalOf } from "../../kv/standby/refusal.ts";
import type { EtcdHost } from "../../service/port-host.ts";
import { forwards } from "./forward/forwarded-call.ts";
import { ForwardingHealth } from "./forward/forwarding-health.ts";

const checkEveryMs = 20;
const forwardingCheckEveryMs = 250;
/** A member that is ready otherwise waits at most this many ms for the list of members to name its URL. */
const publishMsMax = 3_000;
/** A member that has just started reaches etcd and catches up within this many ms, so its refusal is not logged before. */
const startMsMax = 3_000;

/**
 * Tracks whether the etcd port may accept calls. etcd's clients use every member that completes a handshake, so the port
 * completes none until the node has been ready once, or while it has a `refusal`. A member that loses its quorum later keeps
 * serving the calls that need none.
 */
export class Readiness {
  readonly #host: EtcdHost;
  readonly #forwarding: ForwardingHealth;
  readonly #atRefusal: (() => void)[] = [];
  readonly #scope: Scope;
  readonly #task: Task;
  readonly #wakeup: Wakeup;
  #hasBeenReady = false;
  #healthyAtMs: number | undefined;
  #workingAtMs: number | undefined;
  #told: string | undefined;
  #stopWatching: (() => void) | undefined;

  constructor(scope: Scope, host: EtcdHost) {
    this.#scope = scope;
    this.#task = new Task(scope, () => this.#check());
    this.#wakeup = new Wakeup(scope);
    this.#host = host;
    this.#forwarding = new ForwardingHealth(host);
    host.monitor.forwarding = this.#forwarding;
  }

  start(): void {
    this.#host.services.atChange(() => {
      this.#hasBeenReady = false;
      this.#stopWatching?.();
      this.#healthyAtMs = this.#workingAtMs = this.#stopWatching = this.#told = undefined;
      this.#task.cancel();
      this.#task.start(checkEveryMs);
    });
    this.#task.start(checkEveryMs);
  }

  /** Calls `run` when a member that was ready gets a `refusal`. */
  atRefusal(run: () => void): void {
    this.#atRefusal.push(run);
  }

  /** The answer to all calls while the cluster is fenced, or while the member should forward and cannot. */
  get refusal(): string | undefined {
    const record = this.#host.services.member?.standby.servedRole;
    return record?.role === "fenced" ? roleRefusalOf(record).text : this.#forwarding.problem;
  }

  get isReady(): boolean {
    if (this.refusal !== undefined) return false;
    this.#hasBeenReady ||= !this.#scope.isClosed && this.#isReadyNow();
    return this.#hasBeenReady;
  }

  /** The checks of the probes. */
  checks(probe: Probe): readonly HealthCheck[] {
    const checks = this.#host.monitor.checks(probe);
    if (probe === "live" || this.isReady || checks.some(({ isOk }) => !isOk)) return checks;
    return [
      ...checks,
      { name: "published", isOk: false, reason: "The list of members does not name this port yet" },
    ];
  }

  /** Resolves with true when the member is ready, or with false if the client, the time or the server ends first. */
  async wait(signal: AbortSignal, timeoutMs?: number): Promise<boolean> {
    await this.#wakeup.until(() => this.isReady, timeoutMs, signal);
    return this.#hasBeenReady && this.refusal === undefined;
  }

  #isReadyNow(): boolean {
    const { services, monitor, address, env } = this.#host;
    const { member } = services;
    if (member === undefined) return false;
    const nowMs = env.clock.monotonicMs();
    if (monitor.checks("started").every(({ isOk }) => isOk)) this.#healthyAtMs ??= nowMs;
    if (this.#healthyAtMs === undefined) return false;
    const own = services.requireMember().status.members.find(({ nodeId }) => nodeId === member.nodeId);
    return own?.etcdUrl === address.etcdUrl || nowMs - this.#healthyAtMs >= publishMsMax;
  }

  /**
   * Updates the readiness, and returns the ms until the next check. A role change runs it at once; other forwarding failures
   * wait for the timer.
   */
  #check(): number | undefined {
    this.#forwarding.tick();
    const { refusal } = this;
    if (refusal !== undefined) this.#refuse(refusal);
    if (!this.isReady) return checkEveryMs;
    this.#tell(this.#host.settings.listen?.length ? "info" : "debug", "ready to serve client requests");
    this.#stopWatching ??= this.#host.services.requireMember().standby.atChange(() => this.#task.run());
    this.#wakeup.wake();
    return forwards({ host: this.#host }) ? forwardingCheckEveryMs : undefined;
  }

  #refuse(refusal: string): void {
    const { env, monitor } = this.#host;
    const nowMs = env.clock.monotonicMs();
    if (monitor.isWorking) this.#workingAtMs ??= nowMs;
    if (this.#hasBeenReady || nowMs - (this.#workingAtMs ?? nowMs) >= startMsMax)
      this.#tell("warn", `takes no clients of etcd's API: ${refusal}`);
    if (!this.#hasBeenReady) return;
    this.#hasBeenReady = false;
    for (const run of this.#atRefusal) run();
  }

  #tell(level: LogLevel, line: string): void {
    if (line !== this.#told) this.#host.log(level, line);
    this.#told = line;
  }
}
