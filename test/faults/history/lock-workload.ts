import { type KVClient, KVError, type Lock, operations } from "../../../src/client/kv-client.ts";
import type { Clock } from "../../../src/env/clock.ts";
import type { Prng } from "../../../src/env/prng.ts";

/** All keys of this workload begin with this text. */
export const lockPrefix = "lock/";
const lockName = `${lockPrefix}queue`;
const guardedKey = `${lockPrefix}guarded`;

/** A write of the guarded key that the servers have acknowledged. */
interface GuardedWrite {
  readonly fence: number;
  readonly revision: number;
  /** The token in the value that the write has replaced. So writes whose answers were lost are checked, too. */
  readonly fenceBefore: number;
}

/**
 * What all holders of one lock have seen. The lock had one holder at a time if:
 *
 * 1. The fencing tokens in the guarded key never go back.
 * 2. The key of each writer was the oldest one of the queue at the revision of its write.
 * 3. No holder with a good clock trusts its lock after a later holder has got the lock.
 */
export class LockHistory {
  readonly counts = { locksHeld: 0, guardedWrites: 0, fencedWrites: 0 };
  readonly #writes: GuardedWrite[] = [];
  readonly #problems: string[] = [];
  #newestFence = 0;

  get problem(): string | undefined {
    let before = 0;
    for (const { fence, revision, fenceBefore } of this.#writes.toSorted((a, b) => a.revision - b.revision)) {
      if (before > fenceBefore || fenceBefore > fence)
        return `fencing tokens never go back: found ${before}, ${fenceBefore}, and ${fence} at revision ${revision}`;
      before = fence;
    }
    return this.#problems[0];
  }

  acquired({ fence }: Lock): void {
    this.counts.locksHeld++;
    this.#newestFence = Math.max(this.#newestFence, fence);
  }

  /** Checks rule 3. */
  checkTrust({ fence, signal }: Lock): void {
    if (!signal.aborted && fence < this.#newestFence)
      this.#problems.push(
        `a lock has one holder: ${fence} trusts its lock after ${this.#newestFence} has got it`,
      );
  }

  wrote(write: GuardedWrite, queue: readonly number[]): void {
    this.counts.guardedWrites++;
    this.#writes.push(write);
    if (Math.min(...queue) !== write.fence)
      this.#problems.push(
        `only the first of a queue writes: ${write.fence} wrote while the queue was [${queue}]`,
      );
  }
}

export interface LockHolder {
  readonly client: KVClient;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly history: LockHistory;
  readonly ttlMs: number;
  /** The longest usual time before a write. */
  readonly workMsMax: number;
  /** Whether the holder's clock is at most a tenth slower than the clock of each server. */
  readonly hasGoodClock: boolean;
  /** Lets the holder and its client stand still for this time. */
  pause(ms: number): Promise<void>;
}

/**
 * Acquires the lock, writes its token to the guarded key a few times, and releases it. Sometimes the holder stands still
 * for longer than its lease lives. It writes without a look at `lock.signal`, so only the servers can stop it. Resolves
 * with false when a call has failed.
 */
export async function holdOnce(holder: LockHolder, signal: AbortSignal): Promise<boolean> {
  const { client, clock, prng, history, ttlMs } = holder;
  try {
    await using lock = await client.lock(lockName, {
      ttlMs,
      waitMs: prng.pick([0, ttlMs / 4, Infinity, Infinity]),
      signal,
    });
    history.acquired(lock);
    for (let left = prng.int(1, 3); left > 0; left--) {
      if (prng.chance(1, 6)) await holder.pause(prng.int(ttlMs / 2, 2 * ttlMs));
      else await new Promise<void>((resume) => clock.after(prng.int(0, holder.workMsMax), resume));
      if (holder.hasGoodClock) history.checkTrust(lock);
      await writeGuarded(holder, lock, left);
    }
    return true;
  } catch (error) {
    if (!(error instanceof KVError)) throw error;
    if (error.code === "LockLost") history.counts.fencedWrites++;
    return false;
  }
}

async function writeGuarded({ client, history }: LockHolder, lock: Lock, number: number): Promise<void> {
  const { fence } = lock;
  const { revision, results } = await client
    .transaction({ whileHeld: lock })
    .then(
      operations.put(guardedKey, `${fence}/${number}`, { returnsPrevious: true }),
      operations.range({ prefix: `${lockName}/` }),
    );
  const [before, queue] = results;
  const fenceBefore = before === undefined ? 0 : Number.parseInt(Buffer.from(before.value).toString(), 10);
  history.wrote(
    { fence, revision, fenceBefore },
    queue.records.map(({ created }) => created),
  );
}
