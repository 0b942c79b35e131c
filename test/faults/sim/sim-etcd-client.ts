import type { Prng } from "../../../src/env/prng.ts";
import { assert } from "../../../src/lib/assert.ts";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import { checkerOf, EtcdWatcher, eventOf } from "./etcd-watcher.ts";
import { GrpcConnection } from "./grpc-connection.ts";
import { SimProcess } from "./sim-process.ts";

export const etcdPort = 2379;
/** A list of these keys is large enough for pooled buffers, and for the window of a connection. */
const wide = { start: "wide/", end: "wide0", keys: 10, valueBytes: 8000 };
const lanes = 3;

/**
 * A client of the etcd port. It shares its keys and its history with the other clients. It reads, writes, lists, watches and
 * renews on one connection, and at random it stalls, cancels a call, or goes to another member.
 */
export class SimEtcdClient {
  active = 0;
  readonly counts = { etcdCalls: 0, etcdLists: 0, etcdRenewals: 0 };
  watcher: EtcdWatcher | undefined;
  readonly #world;
  readonly #place: number;
  readonly #prng: Prng;
  readonly #process: SimProcess;
  #present: GrpcConnection | undefined;
  #number = 0;
  /** The highest revision in any answer. */
  #revision = 0;
  #isStopped = false;

  constructor(world, place: number, prng: Prng) {
    [this.#world, this.#place, this.#prng] = [world, place, prng];
    this.#process = new SimProcess(world.timeline, { name: `e${place + 1}` });
  }

  start(): void {
    const { state, hasLeases } = this.#world;
    this.watcher = new EtcdWatcher(state, [{ start: "k", end: "l" }, wide]);
    this.#begin(() => this.#watch());
    if (hasLeases) this.#begin(() => this.#keepAlive());
    for (this.active = 0; this.active < lanes; this.active++)
      this.#begin(async () => {
        for (let left = 40; left > 0 && !this.#isStopped; left--) {
          await this.#act();
          await this.#sleep(this.#prng.pick([0, 0, 5, 300]));
        }
        this.active--;
      });
  }

  /** The watches go on. */
  stop(): void {
    this.#isStopped = true;
  }

  get #connection(): GrpcConnection {
    if (this.#present?.isUsable) return this.#present;
    const { net, machines } = this.#world;
    const running = machines.filter(({ isUp, isRemoved }) => isUp && !isRemoved);
    const { host } = this.#prng.pick(running.length > 0 ? running : machines);
    const env = { clock: this.#process, net: net.of(this.#process, this.#process.name) };
    this.#present = new GrpcConnection(
      env,
      { host, port: etcdPort },
      // On a slow network, a watch with a small window would not catch up in time.
      this.#isStopped ? 1_000_000 : this.#prng.pick([6000, 30_000, 1_000_000]),
    );
    return this.#present;
  }

  #act() {
    const prng = this.#prng;
    const [dice, key] = [prng.int(1, 40), `k${prng.int(1, this.#world.keys)}`];
    const found = ({ kvs: [row] }) => ({ value: row && fromUtf8(row.value) });
    const [get, put] = [{ operation: "get", key }, this.#putOf(key, 0)];
    if (dice === 1) return this.#connection.close();
    if (dice <= 3) return this.#connection.stall(prng.int(10, 600));
    if (dice <= 8) return this.#list();
    if (dice <= 18) return this.#run([get], "Range", { key }, found);
    if (dice <= 26)
      return this.#run([get], "Txn", { success: [{ requestRange: { key } }] }, ({ responses }) =>
        found(responses[0].responseRange),
      );
    if (dice <= 32) return this.#run([put], "Put", put);
    if (dice <= 34)
      return this.#run([{ operation: "delete", key }], "DeleteRange", { key }, ({ deleted }) => ({
        existed: deleted > 0,
      }));
    const first = prng.int(1, wide.keys);
    const puts = [0, 1].map((at) => this.#putOf(wide.start + ((first + at) % wide.keys), wide.valueBytes));
    return this.#run(puts, "Txn", { success: puts.map((requestPut) => ({ requestPut })) });
  }

  #putOf(key: string, bytes: number) {
    const name = `${this.#process.name}.${++this.#number}.`;
    return { operation: "put", key, value: name.padEnd(bytes, name) };
  }

  async #run(asked, name: string, request, resultOf = (_) => ({})) {
    const { timeline, history } = this.#world;
    const start = timeline.stamp();
    const { outcome, response } = await this.#call(name, request);
    const told = { client: this.#process.name, start, end: timeline.stamp(), outcome };
    for (const each of asked) history.push({ ...each, ...told, ...(outcome === "ok" && resultOf(response)) });
  }

  async #list() {
    const span = { start: wide.start + this.#prng.int(0, 3), end: wide.end };
    const { outcome, response } = await this.#call("Range", { key: span.start, rangeEnd: span.end });
    if (outcome !== "ok") return;
    checkerOf(this.#world.state, span, Number(response.header.revision) + 1).checkInitial(
      response.kvs.map(eventOf),
    );
    this.counts.etcdLists++;
  }

  async #call(name: string, request) {
    const [responses, least] = [[], this.#revision];
    const call = this.#connection.open(name, (response) => responses.push(response));
    call.send(request, true);
    const timeoutMs = this.#prng.chance(1, 20) ? this.#prng.int(0, 20) : 1500 + this.#world.slownessMs;
    const timer = this.#process.after(timeoutMs, call.cancel);
    const outcome = await call.ended;
    timer.cancel();
    this.#world.trace.add(() => `${this.#process.name} ${name} ${request.key ?? ""} ${outcome}`);
    if (outcome !== "ok") return { outcome };
    assert(responses.length === 1, `${name} has one response`);
    const revision = Number(responses[0].header.revision);
    assert(revision >= least, `${name} answers at revision ${revision}, and the client knew ${least} before`);
    this.#revision = Math.max(this.#revision, revision);
    this.counts.etcdCalls++;
    return { outcome, response: responses[0] };
  }

  async #watch() {
    for (; ; await this.#sleep(50)) {
      const connection = this.#connection;
      const call = this.watcher.resumeOn(connection, this.#isStopped);
      for (let left = this.#isStopped ? 15 : this.#prng.int(1, 30); left > 0; left--) {
        call.send({ progressRequest: {} });
        const { dataBytes } = connection;
        if (await Promise.race([call.ended, this.#sleep(100)])) break;
        // After the faults, a long response may finish.
        if (this.#isStopped && connection.dataBytes > dataBytes + 1000) left = 15;
      }
      call.cancel();
      // Its member may have lost power without a word, or have been removed.
      if (this.#isStopped && this.active === 0) connection.close();
    }
  }

  async #keepAlive() {
    const { state, rateMax } = this.#world;
    for (
      let ID = 0xe000_0000n + 0x1_0000n * BigInt(this.#place);
      !this.#isStopped;
      ID++, await this.#sleep(100)
    ) {
      if ((await this.#call("LeaseGrant", { ID, TTL: 2n })).outcome !== "ok") continue;
      const [id, sentAtMs] = [ID.toString(16).padStart(16, "0"), []];
      let renewals = 0;
      const call = this.#connection.open("LeaseKeepAlive", ({ TTL }) => {
        const untilMs = sentAtMs.shift() + (1000 * Number(TTL) - 1) / rateMax;
        if (TTL === 0n) return call.cancel();
        state.lifetimes.promised(id, ++renewals, untilMs);
        this.counts.etcdRenewals++;
      });
      do {
        sentAtMs.push(this.#process.nowMs);
        call.send({ ID });
      } while (
        !(await Promise.race([call.ended, this.#sleep(this.#prng.int(100, 2300))])) &&
        !this.#isStopped
      );
      call.cancel();
    }
  }

  #begin(run: () => Promise<void>): void {
    this.#process.soon(() => void run().catch((error) => this.#world.loop.fail(error.message)));
  }

  #sleep(ms: number) {
    return new Promise((resume) => this.#process.after(ms, resume));
  }
}

export function countsOf(clients: readonly SimEtcdClient[]) {
  const sums = {};
  for (const { counts, watcher } of clients)
    for (const [name, count] of Object.entries({ ...counts, etcdEvents: watcher?.events ?? 0 }))
      sums[name] = (sums[name] ?? 0) + count;
  return sums;
}
