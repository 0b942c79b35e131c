import { noDeadlineMs } from "../kv/lease/lease-rows.ts";
import type { StoredLease } from "../kv/lease/lease-table.ts";
import { renewCommand } from "../wire/command.ts";
import { renewalsMax } from "../wire/state-limits.ts";
import type { StandbyHost } from "./host.ts";
import type { OldEtcd } from "./source.ts";

/** etcd is asked in each round about a lease with less time than this left. The time covers a few rounds and one retry. */
const lastMs = 3_000;
const leasesPerRound = 128;

/**
 * The leases that a new primary shares with etcd. A fenced etcd still renews leases, so etcd may tell a client that it still
 * holds its lock. Such a lease must not expire on the new primary.
 */
export class InheritedLeases {
  readonly #host: StandbyHost;
  /**
   * For each lease, the lease time at which to ask etcd next, as long as the lease keeps `deadlineMs`. `atMs` is Infinity if
   * etcd does not have the lease.
   */
  readonly #questions = new WeakMap<StoredLease, { readonly deadlineMs: number; readonly atMs: number }>();

  constructor(host: StandbyHost) {
    this.#host = host;
  }

  /** Starts the full TTL of each lease that has no deadline yet. */
  startAll(): Promise<void> {
    return this.#renew([...this.#host.replica.machine.leases.all()].filter(hasNoDeadline));
  }

  /** Renews the leases that would expire here before they do at etcd. Rejects with a SourceError. */
  async extend(etcd: OldEtcd, clusterId: string): Promise<void> {
    const { machine, time } = this.#host.replica;
    const nowMs = time.leaseMs;
    const due: StoredLease[] = [];
    for (const lease of machine.leases.all()) if (this.#isDue(lease, nowMs)) due.push(lease);
    due.sort((one, other) => one.deadlineMs - other.deadlineMs);
    for (let at = 0; at < due.length; at += leasesPerRound) {
      const leases = due.slice(at, at + leasesPerRound);
      const remaining = await etcd.remainingMs(
        leases.map(({ id }) => id),
        clusterId,
      );
      const outlasting = leases.filter((lease, index) => {
        const [{ deadlineMs }, etcdMs] = [lease, remaining[index]];
        const atMs = etcdMs === undefined ? Number.POSITIVE_INFINITY : (time.leaseMs + deadlineMs) / 2;
        this.#questions.set(lease, { deadlineMs, atMs });
        return etcdMs !== undefined && etcdMs > 0 && time.leaseMs + etcdMs > deadlineMs;
      });
      await this.#renew(outlasting);
    }
  }

  /**
   * Whether to ask etcd about a lease. etcd is asked each time that the remaining time has halved, so a lease that its
   * holder renews at this cluster causes no request.
   */
  #isDue(lease: StoredLease, nowMs: number): boolean {
    const { deadlineMs, ttlMs } = lease;
    if (deadlineMs - nowMs > Math.max(lastMs, ttlMs / 2)) return false;
    const question = this.#questions.get(lease);
    if (question?.atMs === Number.POSITIVE_INFINITY) return false;
    return question?.deadlineMs !== deadlineMs || nowMs >= Math.min(question.atMs, deadlineMs - lastMs);
  }

  async #renew(leases: readonly StoredLease[]): Promise<void> {
    for (let at = 0; at < leases.length; at += renewalsMax)
      await this.#host.propose(renewCommand(leases.slice(at, at + renewalsMax).map(({ id }) => id)));
  }
}

export function hasNoDeadline({ deadlineMs }: StoredLease): boolean {
  return deadlineMs === noDeadlineMs;
}
