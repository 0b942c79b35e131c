import { expect, test } from "bun:test";
import { operations } from "kvraft";
import { Prng } from "../../../src/env/prng.ts";
import { plainResult, type Result } from "../../../src/kv/result.ts";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { type Bytes, fromUtf8 } from "../../../src/lib/bytes.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { encodeCommand } from "../../../src/wire/command.ts";
import { isDecided } from "../../../src/wire/result-status.ts";
import { sessionLifeMs } from "../../../src/wire/state-limits.ts";
import { seeds } from "../../support/seed.ts";
import { MapStore } from "../../support/state/map-store.ts";
import { Call, FakeCluster, type Request } from "./fake-cluster.ts";

// Goal: whatever the servers and the network do to the requests of a client, the outcome of each write is true. A write
// that resolves was applied once. A write that is refused or not-done was not applied. An unknown write was applied at
// most once. The writes that resolve were applied in the order of the calls. A transaction that resolves has the result
// that it had when it was applied, however often it was sent. Method: fake servers give random answers, and one real
// state machine stands behind them.

/** The key that counts the transactions. */
const counter = "total";

/** Remembers each value that was put, as often as it was put, except the values of the counter. */
class RecordingStore extends MapStore {
  readonly puts: string[] = [];

  override put(key: Bytes, value: Bytes, sequence: number): void {
    if (key[0] === 0x6b && fromUtf8(key.subarray(1)) !== counter) this.puts.push(fromUtf8(value));
    super.put(key, value, sequence);
  }
}

class Chaos {
  readonly cluster: FakeCluster;
  readonly store = new RecordingStore();
  readonly #machine = new StateMachine(this.store, 0);
  readonly #prng: Prng;
  #index = 0;
  #aheadMs = 0;
  isIdle = false;

  constructor(seed: number) {
    this.#prng = new Prng(seed);
    this.cluster = new FakeCluster(3, { timeoutMs: 1200, seed });
    for (const server of this.cluster.servers) {
      server.handle = (request) => this.#handle(request);
      server.timeMs = () => this.#nowMs;
    }
  }

  get #nowMs(): number {
    return this.cluster.clock.wallMs() + this.#aheadMs;
  }

  #handle(request: Request): void {
    const prng = this.#prng;
    const server = prng.pick(this.cluster.servers);
    if (this.isIdle) return this.#answer(request);
    if (prng.chance(1, 300)) this.#aheadMs += sessionLifeMs + 1;
    switch (prng.int(0, 24)) {
      case 0:
        return request.refuse("ErrWrongLeader", { leader: server.name });
      case 1:
        return request.refuse("ErrBusy", { leader: request.server.name });
      case 2:
        this.#apply(request);
        return request.cut();
      case 3:
        return request.cut();
      case 4:
        this.#apply(request);
        return request.refuse("CommitTimeout");
      case 5: {
        const lateMs = prng.int(1, 3000);
        this.cluster.clock.after(lateMs, () => this.#apply(request));
        return prng.chance(1, 2) ? request.refuse("CommitTimeout") : undefined;
      }
      case 6:
        if (prng.chance(1, 2)) this.#apply(request);
        return request.garbage(new Uint8Array([prng.int(0, 255)]));
      case 7: {
        // The answer may take longer than one attempt of the client.
        const result = this.#apply(request);
        this.cluster.clock.after(prng.int(1, 2500), () => this.#tell(request, result));
        return undefined;
      }
      default:
        return this.#answer(request);
    }
  }

  /**
   * Answers as a real leader does: it does not apply a duplicate again, and does not propose a write of an ended
   * session.
   */
  #answer(request: Request): void {
    if (request.key === "large") return request.refuse("ErrTooLarge");
    const admission = this.#machine.admit(request.command!.session!, 0);
    if (admission.kind === "refuse" && admission.status === "ErrSessionEnded")
      return request.refuse("ErrSessionEnded", { leader: request.server.name });
    return this.#tell(request, this.#apply(request));
  }

  #tell(request: Request, result: Result): void {
    if (isDecided(result.status)) request.result(result);
    else request.refuse(result.status, { leader: request.server.name });
  }

  #apply(request: Request): Result {
    if (request.key === "large") return plainResult("ErrTooLarge", 0);
    const writer = new ByteWriter();
    encodeCommand(writer, { ...request.command!, timeMs: this.#nowMs });
    let result = this.#machine.applyCommand(++this.#index, writer.take());
    while (result === undefined) result = this.#machine.continueCommand();
    return result;
  }
}

/** Puts a value, and adds 1 to the counter in the same transaction. Resolves with the counter. */
async function putAndCount({ client }: FakeCluster, key: string, value: string): Promise<bigint> {
  const transaction = client.transaction().then(operations.put(key, value), operations.add(counter));
  return (await transaction.run()).results[1];
}

async function runOnce(seed: number): Promise<Map<string, number>> {
  const prng = new Prng(seed + 1);
  const chaos = new Chaos(seed);
  const { cluster, store } = chaos;
  const calls: Call[] = [];
  const counted = new Set<string>();
  for (let burst = 0; burst < 40; burst++) {
    for (let count = prng.int(0, 8); count > 0; count--) {
      const key = prng.chance(1, 30) ? "large" : `k${prng.int(0, 2)}`;
      const value = `v${calls.length}`;
      const isCounted = key !== "large" && prng.chance(1, 2);
      if (isCounted) counted.add(value);
      const write = isCounted ? putAndCount(cluster, key, value) : cluster.client.put(key, value);
      calls.push(new Call(cluster, write));
    }
    await cluster.run(prng.pick([0, 1, 5, 40, 150]));
  }
  await cluster.run(1300);
  chaos.isIdle = true;
  await cluster.run(3500);
  await cluster.close();

  const kinds = new Map<string, number>();
  const appliedAt = new Map<string, number>();
  const counts = new Map<string, string>();
  for (const [at, value] of store.puts.entries()) {
    if (counted.has(value)) counts.set(value, `${counts.size + 1}`);
    expect(`${value} first at ${appliedAt.get(value) ?? at}`).toBe(`${value} first at ${at}`);
    appliedAt.set(value, at);
  }
  let lastAt = -1;
  for (const [number, { result }] of calls.entries()) {
    const count = counts.get(`v${number}`);
    if (/^\d/.test(result)) expect(`v${number} counted: ${result}`).toBe(`v${number} counted: ${count}`);
    const kind = /^\d/.test(result) ? "OK" : result.split("/")[0]!;
    kinds.set(kind, (kinds.get(kind) ?? 0) + 1);
    const at = appliedAt.get(`v${number}`);
    expect(["OK", "refused", "not-done", "unknown"]).toContain(kind);
    if (kind === "OK") {
      expect(`v${number} applied: ${at !== undefined && at > lastAt}`).toBe(`v${number} applied: true`);
      lastAt = at!;
    } else if (kind !== "unknown")
      expect(`v${number} applied at ${at}`).toBe(`v${number} applied at undefined`);
  }
  return kinds;
}

test("each write is applied as its outcome says, at most once and in the order of the calls", async () => {
  const totals = new Map<string, number>();
  const all = seeds(10);
  for (const seed of all) {
    try {
      for (const [kind, count] of await runOnce(seed)) totals.set(kind, (totals.get(kind) ?? 0) + count);
    } catch (error) {
      if (error instanceof Error) error.message = `SEED=${seed}: ${error.message}`;
      throw error;
    }
  }
  // The faults leave enough room for many writes to succeed.
  expect(totals.get("OK")).toBeGreaterThan(4 * all.length);
});
