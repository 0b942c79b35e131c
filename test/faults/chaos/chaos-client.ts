import { type KVClient, KVError } from "../../../src/client/kv-client.ts";
import type { Prng } from "../../../src/env/prng.ts";
import type { Operation } from "../history/operation.ts";
import { EtcdCallError, EtcdClient } from "./etcd-client.ts";
import type { Asked, KeySpace } from "./key-space.ts";
import type { Recorder } from "./recorder.ts";
import { sleep } from "./sleep.ts";
import type { VersionLedger } from "./version-ledger.ts";

type Connected = KVClient | EtcdClient;

export interface ChaosClientOptions {
  readonly index: number;
  readonly prng: Prng;
  /** The number of requests at the same time, over one session. */
  readonly lanes: number;
  readonly thinkMsMax: number;
  /** The largest value on the etcd port. */
  readonly valueBytesMax: number;
  /** Makes a client with a new session, or with new connections to the etcd port. */
  readonly connect: () => Connected;
  readonly keySpace: KeySpace;
  readonly recorder: Recorder;
  readonly ledger: VersionLedger;
}

/** After at least this many requests, a new client replaces the old one, so that sessions often begin and end. */
const clientLifeMin = 200;
const clientLifeMax = 1_000;

/** Most values are small, so that there are many in a memtable of a few KiB. */
const valueBytesMost = 200;
const valueBytesRare = 2_000;

/**
 * A program that uses the database. It sends a few requests at the same time, pauses between them, and records all of
 * them.
 */
export class ChaosClient {
  readonly #options: ChaosClientOptions;
  readonly #name: string;
  #client: Connected;
  #requestsLeft: number;
  #values = 0;

  constructor(options: ChaosClientOptions) {
    this.#options = options;
    this.#name = `c${options.index + 1}`;
    this.#client = options.connect();
    this.#requestsLeft = options.prng.int(clientLifeMin, clientLifeMax);
  }

  /** The present client. It stays open after `run`. */
  get connected(): Connected {
    return this.#client;
  }

  /** Sends requests until the signal, and waits for the last ones. Rejects when a server refuses a request. */
  async run(signal: AbortSignal): Promise<void> {
    const { lanes, prng } = this.#options;
    await Promise.all(Array.from({ length: lanes }, (_, lane) => this.#lane(lane, prng.fork(), signal)));
  }

  async #lane(lane: number, prng: Prng, signal: AbortSignal): Promise<void> {
    const { keySpace, index, thinkMsMax, recorder, ledger } = this.#options;
    const name = `${this.#name}.${lane + 1}`;
    for (;;) {
      await sleep(prng.int(0, thinkMsMax), signal);
      if (signal.aborted) return;
      this.#renewSometimes(prng);
      const asked = keySpace.draw(index, prng, () => this.#newValue(prng));
      const done = await runOperation(this.#client, name, asked);
      recorder.add(done);
      if (asked.isOwn) ledger.add(done);
    }
  }

  /** Replaces the client sometimes. Its pending requests fail then, and the outcome of those that were sent is unknown. */
  #renewSometimes(prng: Prng): void {
    if (this.#requestsLeft-- > 0) return;
    void this.#client.close();
    this.#client = this.#options.connect();
    this.#requestsLeft = prng.int(clientLifeMin, clientLifeMax);
  }

  /** Returns a unique value. A number makes it unique, and the rest gives it a random size. */
  #newValue(prng: Prng): string {
    return `${this.#name}-${++this.#values}`.padEnd(this.#drawSize(prng), ".");
  }

  #drawSize(prng: Prng): number {
    if (this.#client instanceof EtcdClient && prng.chance(1, 30)) {
      const most = this.#options.valueBytesMax;
      return Math.min(most, prng.int(most >> 1, 2 * most) >> prng.int(0, 9));
    }
    return prng.int(0, prng.chance(1, 20) ? valueBytesRare : valueBytesMost);
  }
}

/** Sends one request and returns its outcome. Throws when a server refuses the request, because all requests are valid. */
export async function runOperation(client: Connected, name: string, asked: Asked): Promise<Operation> {
  const { operation, key, value } = asked;
  const start = performance.now();
  try {
    const result = await call(client, asked);
    return { client: name, operation, key, value, ...result, start, end: endAfter(start), outcome: "ok" };
  } catch (error) {
    if (!(error instanceof KVError || error instanceof EtcdCallError) || error.outcome === "refused")
      throw new Error(`The ${operation} of "${key}" by ${name} was refused: ${error}`, { cause: error });
    const outcome = error.outcome === "unknown" ? "unknown" : "failed";
    return { client: name, operation, key, value, start, end: endAfter(start), outcome };
  }
}

async function call(client: Connected, { operation, key, value }: Asked): Promise<Partial<Operation>> {
  if (operation === "get") return { value: await client.get(key) };
  if (operation === "delete") return { existed: await client.delete(key) };
  await client.put(key, value ?? "");
  return {};
}

/** Returns the end time of an operation. It is later than the start, also when the clock shows the same time. */
export function endAfter(start: number): number {
  return Math.max(performance.now(), start + 1e-3);
}
