import type { KVClient } from "../../../src/client/kv-client.ts";
import type { Cluster } from "../../support/processes/cluster.ts";
import type { Row } from "../store/report.ts";
import { awaitQuiet, keyAt, medianOf, serverCpuMs, storeCpuMs, valueAt } from "./cluster.ts";

const clientCount = 64;
const batchKeys = 100;

/** One of the clients that write at the same time. It has its own keys, so it knows their values. */
interface Writer {
  readonly client: KVClient;
  /** Returns the number of the next key of this writer. Each call returns another key. */
  next(): number;
}

/** How often each key was changed. It tells the present value of a key. */
type Changes = Uint32Array;

type Write = (writer: Writer, changes: Changes) => Promise<unknown>;

export const put: Write = (writer, changes) => {
  const key = writer.next();
  return writer.client.put(keyAt(key), valueAt(key, ++changes[key]!));
};

const compareAndPut: Write = async (writer, changes) => {
  const key = writer.next();
  const present = valueAt(key, changes[key]!);
  const isDone = await writer.client.compareAndSet(keyAt(key), present, valueAt(key, ++changes[key]!));
  if (!isDone) throw new Error(`Cannot measure transactions: ${keyAt(key)} has another value`);
};

const putBatch: Write = (writer, changes) =>
  writer.client.batch(
    Array.from({ length: batchKeys }, () => {
      const key = writer.next();
      return { type: "put", key: keyAt(key), value: valueAt(key, ++changes[key]!) };
    }),
  );

/** The writers of a cluster that has `keys` keys, of which each has the value of its `changes`. */
export class Writers {
  readonly #cluster: Cluster;
  readonly #writers: readonly Writer[];
  readonly changes: Changes;

  constructor(cluster: Cluster, keys: number) {
    this.#cluster = cluster;
    this.changes = new Uint32Array(keys);
    const share = Math.floor(keys / clientCount);
    this.#writers = Array.from({ length: clientCount }, (_, at) => {
      let serial = Math.floor(Math.random() * share);
      // The step has no common factor with most shares, so that the keys come in a scattered order.
      const next = () => {
        serial = (serial + 7919) % share;
        return serial * clientCount + at;
      };
      return { client: cluster.client({ timeoutMs: 60_000 }), next };
    });
  }

  /**
   * Runs this number of writes, and returns the CPU time of the servers for each, in us. The stores merge their files
   * much later, and this work is the same for all kinds of writes, so it does not count.
   */
  async measure(write: Write, count: number): Promise<number> {
    const cluster = this.#cluster;
    const used = () => serverCpuMs(cluster) - storeCpuMs(cluster);
    const cpuMs = used();
    let left = count;
    await Promise.all(
      this.#writers.map(async (writer) => {
        while (left-- > 0) await write(writer, this.changes);
      }),
    );
    return ((used() - cpuMs) * 1000) / count;
  }

  /** Does the same, but counts also the work of the stores, and waits until they have done it. */
  async measureAll(write: Write, count: number): Promise<number> {
    await awaitQuiet(this.#cluster);
    const cpuMs = serverCpuMs(this.#cluster);
    await this.measure(write, count);
    await awaitQuiet(this.#cluster);
    return ((serverCpuMs(this.#cluster) - cpuMs) * 1000) / count;
  }

  async close(): Promise<void> {
    await Promise.all(this.#writers.map(({ client }) => client.close()));
  }
}

/** Compares the CPU time of transactions with that of single puts. */
export async function measureTransactions(cluster: Cluster, keys: number, rounds: number): Promise<Row[]> {
  const writers = new Writers(cluster, keys);
  const puts = Math.min(keys, 50_000);
  const batches = Math.ceil(puts / 10 / batchKeys);
  await writers.measure(put, puts);
  await writers.measure(compareAndPut, puts);
  await writers.measure(putBatch, batches * 10);
  const found: { put: number; compare: number; batch: number }[] = [];
  for (let round = 0; round < rounds; round++)
    found.push({
      put: await writers.measure(put, puts),
      compare: await writers.measure(compareAndPut, puts),
      batch: await writers.measure(putBatch, batches * 10),
    });
  await writers.close();
  const putUs = medianOf(found, (each) => each.put);
  const row = (what: string, pick: (each: (typeof found)[number]) => number): Row => {
    const ratio = medianOf(found, (each) => pick(each) / each.put);
    const beside = `a put ${putUs.toFixed(0)}, all servers together`;
    const value = medianOf(found, pick);
    return { what, value, unit: "us", ratio, beside };
  };
  return [
    row("compare-and-put, CPU time", (each) => each.compare),
    row(`transaction of ${batchKeys} puts`, (each) => each.batch),
  ];
}
