import type { Timer } from "../../env/clock.ts";
import { method } from "../../rpc/method.ts";
import { renewCommand } from "../../wire/command.ts";
import { undecidedTtlMs } from "../../wire/commands/renew.ts";
import { renewalsMax } from "../../wire/state-limits.ts";
import { type CallOptions, timeoutOf } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import { attemptTimeoutMs } from "../client-limits.ts";
import { KVError } from "../kv-error.ts";
import type { LeaseState } from "./lease-state.ts";

/** Leases with a similar time to live. The client renews all of them at the same moments. */
interface Group {
  readonly periodMs: number;
  readonly leases: Set<LeaseState>;
  dueMs: number;
  timer: Timer | undefined;
}

/** Renews each lease of one client periodically, until that lease ends. One request renews up to `renewalsMax` leases. */
export class Renewals {
  readonly #core: ClientCore;
  /** The leases, grouped by their renewal interval in ms. No group is empty. */
  readonly #groups = new Map<number, Group>();

  constructor(core: ClientCore) {
    this.#core = core;
  }

  add(lease: LeaseState): void {
    const { lost } = lease;
    if (lost.aborted) return;
    const periodMs = periodOf(lease.ttlMs);
    const group = this.#groups.get(periodMs) ?? {
      periodMs,
      leases: new Set(),
      dueMs: Infinity,
      timer: undefined,
    };
    this.#groups.set(periodMs, group);
    group.leases.add(lease);
    lost.addEventListener("abort", () => this.#remove(group, lease));
    // Schedule the renewal for `periodMs` after the lease was requested. If the server answered slowly, that time may have
    // passed already. Wait at least `periodMs / 8` anyway, so that one request can also renew other leases that are granted
    // meanwhile.
    const dueMs = Math.max(lease.sentMs + periodMs, this.#core.env.clock.monotonicMs() + periodMs / 8);
    if (dueMs < group.dueMs) this.#schedule(group, dueMs);
  }

  close(): void {
    for (const { leases } of this.#groups.values())
      for (const lease of leases) lease.end("Closed", "the client was closed");
  }

  #remove(group: Group, lease: LeaseState): void {
    group.leases.delete(lease);
    if (group.leases.size > 0) return;
    group.timer?.cancel();
    this.#groups.delete(group.periodMs);
  }

  #schedule(group: Group, dueMs: number): void {
    const { clock } = this.#core.env;
    group.timer?.cancel();
    group.dueMs = dueMs;
    group.timer = clock.after(Math.max(0, dueMs - clock.monotonicMs()), () => {
      this.#schedule(group, clock.monotonicMs() + group.periodMs);
      const due = [...group.leases].filter((lease) => !lease.isRenewing && !lease.lost.aborted);
      for (let at = 0; at < due.length; at += renewalsMax) void this.#renew(due.slice(at, at + renewalsMax));
    });
  }

  async #renew(leases: readonly LeaseState[], mayBeUndecided = leases.length > 1): Promise<void> {
    const undecided: LeaseState[] = [];
    for (const lease of leases) lease.isRenewing = true;
    try {
      const timeoutMs = Math.max(attemptTimeoutMs, leases[0]!.ttlMs);
      const { ttlsMs, sentMs } = await renew(
        this.#core,
        leases.map(({ id }) => id),
        { timeoutMs },
        mayBeUndecided,
      );
      for (const [at, lease] of leases.entries()) {
        if (lease.lost.aborted) continue;
        lease.refusal = undefined;
        if (ttlsMs[at] === lease.ttlMs) lease.sentMs = sentMs;
        else if (ttlsMs[at] === undecidedTtlMs) undecided.push(lease);
        else lease.end("LeaseLost", "it was revoked or has expired");
      }
    } catch (error) {
      // The timer retries a failed renewal. If none succeeds within the TTL, `LeaseState` marks the lease as lost. A fenced
      // cluster is retried too: the fence may be lifted, and the new primary restarts the TTL.
      if (!(error instanceof KVError)) throw error;
      if (error.outcome === "refused") for (const lease of leases) lease.refusal = error.message;
    } finally {
      for (const lease of leases) lease.isRenewing = false;
    }
    if (undecided.length > 0) await this.#renew(undecided, false);
  }
}

/**
 * Renews the leases `ids` in one request. In the result, `ttlsMs` has the time to live of each lease, or 0 if the lease no
 * longer exists. `sentMs` is the time at which the client sent the successful attempt.
 *
 * A renewal bypasses `WriteQueue`, which keeps a retried write from being applied twice. Renewing twice is harmless.
 */
export async function renew(
  core: ClientCore,
  ids: readonly string[],
  options: CallOptions,
  mayBeUndecided = false,
): Promise<{ readonly ttlsMs: readonly number[]; readonly sentMs: number }> {
  const command = renewCommand(ids, mayBeUndecided);
  let sentMs = 0;
  const { payload } = await core.calls.call(
    {
      name: "renew the lease",
      method: method.propose,
      write: (body) => {
        sentMs = core.env.clock.monotonicMs();
        body.raw(command);
      },
      read: (answer) => ids.map(() => answer.varint()),
      attemptMs: attemptTimeoutMs,
      isChange: true,
    },
    timeoutOf(options, core.timeoutMs),
    options.signal,
  );
  return { ttlsMs: payload, sentMs };
}

/**
 * Returns the renewal interval: a third of the time to live, rounded down by at most 20%. The rounding gives similar
 * leases the same interval, so that they are renewed in one request.
 */
export function periodOf(ttlMs: number): number {
  const stepMs = 2 ** (Math.floor(Math.log2(ttlMs / 3)) - 2);
  return Math.floor(ttlMs / 3 / stepMs) * stepMs;
}
