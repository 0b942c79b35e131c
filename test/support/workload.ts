import { expect } from "bun:test";
import { type KVClient, KVError } from "../../src/client/kv-client.ts";

/** The pause after each write of a slow workload, in ms. */
const slowPauseMs = 100;

/** The outcomes of all writes to one key. Only one writer writes this key. */
interface KeyHistory {
  readonly acknowledged: string[];
  readonly unknown: string[];
  /** Values whose writes were reported as not done. No read may return them. */
  readonly notDone: string[];
}

/**
 * A load of several writers. Each writer has a client of its own, puts unique values, and remembers the outcomes.
 * `check` finds writes that were lost, applied twice, or applied although they were reported as not done. For that, it
 * compares the last value and the number of versions of each key.
 */
export class Workload {
  readonly #histories = new Map<string, KeyHistory>();
  readonly #writers: Writer[];
  readonly #readers: Promise<void>[] = [];
  readonly #stale: string[] = [];
  #isStopping = false;
  #readCount = 0;

  /** Starts one writer for each client. Each writer writes `keysPerWriter` keys in turn. */
  constructor(clients: readonly KVClient[], keysPerWriter = 5, name = "w") {
    this.#writers = clients.map(
      (client, place) => new Writer(client, `${name}${place}`, keysPerWriter, this.#histories),
    );
  }

  get acknowledgedCount(): number {
    return sum([...this.#histories.values()].map(({ acknowledged }) => acknowledged.length));
  }

  get unknownCount(): number {
    return sum([...this.#histories.values()].map(({ unknown }) => unknown.length));
  }

  /** The number of writes that were reported as not done. */
  get notDoneCount(): number {
    return sum([...this.#histories.values()].map(({ notDone }) => notDone.length));
  }

  /** Makes each writer pause after each write. Without pauses, the writers use all free processor time. */
  slowDown(): void {
    for (const writer of this.#writers) writer.isSlow = true;
  }

  /** Ends the pauses, and waits until each writer has written again. Call it before a fault that must hit writes. */
  async speedUp(): Promise<void> {
    for (const writer of this.#writers) writer.isSlow = false;
    await this.gaps();
  }

  /** Starts to measure. The returned function returns the time of the slowest write since then, in ms. */
  watch(): () => number {
    for (const writer of this.#writers) writer.slowestMs = 0;
    return () => Math.max(...this.#writers.map((writer) => writer.slowestSoFarMs));
  }

  /**
   * Returns for each writer the time until a write that begins after this call is acknowledged. This is how long a fault
   * at this moment delays a client.
   */
  gaps(): Promise<number[]> {
    return Promise.all(this.#writers.map((writer) => writer.gap()));
  }

  get readCount(): number {
    return this.#readCount;
  }

  /**
   * Reads one key after the other until the end, and remembers each answer that is older than the last acknowledged
   * write before the read. Keys with writes of unknown outcome are left out, because these writes may take effect at any
   * time.
   */
  read(client: KVClient): void {
    this.#readers.push(this.#readOn(client));
  }

  /** Stops the writers, and waits until the outcome of their last writes is known. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await Promise.all([...this.#writers.map((writer) => writer.stop()), ...this.#readers]);
  }

  async #readOn(client: KVClient): Promise<void> {
    while (!this.#isStopping) {
      for (const [key, { acknowledged, unknown }] of [...this.#histories]) {
        if (this.#isStopping) return;
        const least = numberOf(acknowledged.at(-1));
        try {
          const found = await client.get(key);
          this.#readCount++;
          if (unknown.length === 0 && numberOf(found) < least)
            this.#stale.push(`${key}: ${found} after ${least}`);
        } catch (error) {
          if (!(error instanceof KVError) || error.outcome !== "not-done") throw error;
          if (error.code === "Closed") return;
        }
      }
      await Bun.sleep(1);
    }
  }

  async check(client: KVClient): Promise<void> {
    expect(this.acknowledgedCount).toBeGreaterThan(0);
    const wrong = this.#stale.map((tale) => `stale read: ${tale}`);
    for (const [key, { acknowledged, unknown, notDone }] of this.#histories) {
      const record = await client.getRecord(key);
      const count = record?.count ?? 0;
      const value = record === undefined ? undefined : Buffer.from(record.value).toString();
      const tale =
        `${key}: ${acknowledged.length} acknowledged, the last ${acknowledged.at(-1)}; ` +
        `${unknown.length} unknown (${unknown.slice(-5)}); found ${count} versions, the last ${value}`;
      if (count < acknowledged.length) wrong.push(`lost: ${tale}`);
      if (count > acknowledged.length + unknown.length) wrong.push(`twice: ${tale}`);
      if (value !== acknowledged.at(-1) && !unknown.includes(value ?? "")) wrong.push(`value: ${tale}`);
      if (value !== undefined && notDone.includes(value)) wrong.push(`not done, and yet there: ${tale}`);
    }
    expect(wrong).toEqual([]);
  }
}

class Writer {
  readonly #client: KVClient;
  readonly #name: string;
  readonly #keysPerWriter: number;
  readonly #histories: Map<string, KeyHistory>;
  readonly #done: Promise<void>;
  slowestMs = 0;
  isSlow = false;
  #startMs = performance.now();
  #isStopping = false;
  #waiting: { fromMs: number; resolve: (ms: number) => void }[] = [];

  constructor(client: KVClient, name: string, keysPerWriter: number, histories: Map<string, KeyHistory>) {
    this.#client = client;
    this.#name = name;
    this.#keysPerWriter = keysPerWriter;
    this.#histories = histories;
    this.#done = this.#run();
  }

  gap(): Promise<number> {
    return new Promise((resolve) => this.#waiting.push({ fromMs: performance.now(), resolve }));
  }

  /** The time of the slowest write, also of one that has not ended yet, in ms. */
  get slowestSoFarMs(): number {
    return Math.max(this.slowestMs, performance.now() - this.#startMs);
  }

  stop(): Promise<void> {
    this.#isStopping = true;
    return this.#done;
  }

  async #run(): Promise<void> {
    for (let number = 1; !this.#isStopping; number++) {
      const key = `${this.#name}/${number % this.#keysPerWriter}`;
      let history = this.#histories.get(key);
      if (history === undefined) {
        history = { acknowledged: [], unknown: [], notDone: [] };
        this.#histories.set(key, history);
      }
      const value = `${this.#name}-${number}`;
      const startMs = performance.now();
      this.#startMs = startMs;
      try {
        await this.#client.put(key, value);
        history.acknowledged.push(value);
        this.slowestMs = Math.max(this.slowestMs, performance.now() - startMs);
        this.#tellGaps(startMs);
      } catch (error) {
        if (!(error instanceof KVError) || error.outcome === "refused") throw error;
        // The test has failed and has closed the client.
        if (error.code === "Closed") return;
        (error.outcome === "unknown" ? history.unknown : history.notDone).push(value);
      }
      if (this.isSlow) await Bun.sleep(slowPauseMs);
    }
  }

  #tellGaps(startMs: number): void {
    const nowMs = performance.now();
    this.#waiting = this.#waiting.filter(({ fromMs, resolve }) => {
      if (fromMs > startMs) return true;
      resolve(nowMs - fromMs);
      return false;
    });
  }
}

/** Returns the number in a value. The numbers of one key only increase. */
function numberOf(value: string | undefined): number {
  return value === undefined ? 0 : Number(value.split("-").at(-1));
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}
