import type { Clock } from "../../env/clock.ts";
import {
  addressFailuresMax,
  addressHashesMax,
  delayMsMax,
  failurePairsMax,
  hashesMax,
} from "./access-limits.ts";

export interface HashJob {
  /** Starts hashing the password. When the hash is finished, the code that added the job must call `HashQueue.ended`. */
  readonly run: () => void;
  /**
   * Called instead of `run` if the queue rejects the job when it is added, or later evicts it to make room for another job.
   */
  readonly drop: () => void;
}

/**
 * The queue of passwords that wait to be hashed with argon2id. The clients' IP addresses are served round-robin. When the
 * queue is full, it drops a job of the address with the most jobs. This way, a flood of requests from a few addresses cannot
 * block the logins from other addresses.
 *
 * Each right password lets one more job run at once, and a wrong one goes back to a single job. So the logins after a
 * restart get the spare processors, and a flood of guesses does not.
 */
export class HashQueue {
  /** The waiting jobs of each client IP address. The first entry of the map is the address that is served next. */
  readonly #waiting = new Map<string, HashJob[]>();
  /** The number of waiting jobs. */
  #count = 0;
  #running = 0;
  #concurrency = 1;
  /** The recent wrong passwords of each address, the oldest first. */
  readonly #failures = new Map<string, { readonly count: number; readonly atMs: number }>();
  readonly #clock: Clock;
  readonly #concurrencyMax: () => number;

  constructor(clock: Clock, concurrencyMax: () => number) {
    this.#clock = clock;
    this.#concurrencyMax = concurrencyMax;
  }

  /** Call when a job has finished. `isRight` is undefined unless it has checked a password of `host`. */
  ended(host: string, isRight?: boolean): void {
    this.#running--;
    if (isRight !== undefined)
      this.#concurrency = isRight ? Math.min(this.#concurrency + 1, this.#concurrencyMax()) : 1;
    this.#startJobs();
    if (isRight === false) this.#failed(host);
  }

  /**
   * Counts a wrong password. After too many, the address may queue only `addressHashesMax` jobs, and the rest are dropped.
   */
  #failed(host: string): void {
    const count = this.#failuresOf(host) + 1;
    this.#failures.delete(host);
    this.#failures.set(host, { count, atMs: this.#clock.monotonicMs() });
    if (this.#failures.size > failurePairsMax) this.#failures.delete(this.#failures.keys().next().value!);
    if (count < addressFailuresMax) return;
    const dropped = this.#waiting.get(host)?.splice(addressHashesMax) ?? [];
    this.#count -= dropped.length;
    for (const job of dropped) job.drop();
  }

  add(host: string, job: HashJob): void {
    const jobs = this.#waiting.get(host) ?? [];
    if (jobs.length >= addressHashesMax && this.#failuresOf(host) >= addressFailuresMax) return job.drop();
    this.#waiting.set(host, jobs);
    jobs.push(job);
    if (++this.#count > hashesMax) this.#dropFromLongest();
    else this.#startJobs();
  }

  #startJobs(): void {
    while (this.#running < this.#concurrency && this.#count > 0) {
      const [host, jobs] = this.#waiting.entries().next().value!;
      this.#waiting.delete(host);
      if (jobs.length > 1) this.#waiting.set(host, jobs);
      this.#count--;
      this.#running++;
      jobs.shift()!.run();
    }
  }

  /** Removes all waiting jobs, without calling their `drop` callbacks. */
  clear(): void {
    this.#waiting.clear();
    this.#count = 0;
  }

  #failuresOf(host: string): number {
    const { count = 0, atMs = 0 } = this.#failures.get(host) ?? {};
    return this.#clock.monotonicMs() - atMs < delayMsMax ? count : 0;
  }

  /**
   * Drops the newest waiting job of the IP address that has the most waiting jobs. On a tie, picks the address that would be
   * served last.
   */
  #dropFromLongest(): void {
    const [host, jobs] = [...this.#waiting].reduce((most, each) =>
      each[1].length >= most[1].length ? each : most,
    );
    if (jobs.length === 1) this.#waiting.delete(host);
    this.#count--;
    jobs.pop()!.drop();
  }
}
