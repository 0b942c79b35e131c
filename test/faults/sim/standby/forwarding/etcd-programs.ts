import { errors } from "../../../../../src/etcd-format/errors.ts";
import { assert } from "../../../../../src/lib/assert.ts";
import { fromUtf8, toUtf8 } from "../../../../../src/lib/bytes.ts";
import { MemberLink, RemoteError } from "../../../../../src/standby/etcd/member-link.ts";
import { checkLinearizable } from "../../../history/linearizability.ts";
import type { Operation, Outcome } from "../../../history/operation.ts";
import { GrpcConnection } from "../../grpc-connection.ts";
import type { Sites } from "../sites.ts";
import type { EtcdModel } from "./etcd-model.ts";
import { simGrpc } from "./sim-grpc.ts";

export const ttlMs = 2000;
const lock = toUtf8("lock");

/** Programs with etcd's API. A `place` is etcd, or a machine of the standby. Some never leave etcd. */
export class EtcdPrograms {
  /** Whether every call of the standby must succeed. */
  isCalm = false;
  /** Whether the programs of etcd are still running. */
  usesEtcd = true;
  readonly #world: Sites;
  readonly #etcd: EtcdModel;
  readonly #history: Operation[] = [];
  readonly #running: Promise<void>[] = [];
  readonly #connections = new Map();
  /** Until when each lease lets its holder trust the lock. */
  readonly #trust = new Map<bigint, number>();
  #isStopped = false;
  #numbers = 0;

  constructor(world: Sites, etcd: EtcdModel) {
    this.#world = world;
    this.#etcd = etcd;
  }

  startAtEtcd(): void {
    this.#repeat(100, () => this.usesEtcd && this.#register("etcd", this.#etcd));
    this.#repeat(1500, () => this.usesEtcd && this.holdLock(() => this.#etcd));
  }

  startAtStandby(): void {
    const { prng, machines } = this.#world;
    const anywhere = () => prng.pick(this.usesEtcd && prng.chance(1, 4) ? [this.#etcd] : machines);
    for (const name of "abc") this.#repeat(100, () => this.#register(name, anywhere()));
    for (const _ of [1, 2]) this.#repeat(300, () => this.holdLock(() => prng.pick(machines)));
    let next = this.#etcd.revision + 1;
    this.#repeat(200, async () => (next = await this.#watch(prng.pick(machines), next)));
  }

  /** Starts a program that keeps the lock until the end, and resolves when it holds it. */
  async startHolder(place: () => unknown): Promise<void> {
    let isHolder = false;
    const keep = () => {
      isHolder = true;
      return Infinity;
    };
    const hold = async () => {
      while (!(await this.holdLock(place, keep))) await this.#world.sleep(20);
    };
    this.#running.push(hold());
    this.#world.beside(this.#running.at(-1));
    await this.#world.until("the lock is free", () => isHolder, 120_000);
  }

  async end(): Promise<void> {
    if (this.#isStopped) return;
    this.#isStopped = true;
    await Promise.all(this.#running);
    const events = [...this.#world.lineage.revisions.values()].map((revision) => revision.events);
    const values = events.flatMap((text) => text.match(/^put register\/\d \d+ \d+\/\d+/) ?? []);
    assert(new Set(values).size === values.length, "a write is applied once");
    const verdict = checkLinearizable(this.#history);
    assert(verdict.ok, `the history is linearizable: ${verdict.explanation?.join("\n")}`);
    this.#world.counts["calls that succeeded"] = this.#history.filter(
      ({ outcome }) => outcome === "ok",
    ).length;
  }

  /**
   * Tries once, and resolves with whether it has held the lock. A holder may die without giving it back. `countRenewals` is
   * called when the lock is taken.
   */
  async holdLock(
    place: () => unknown,
    countRenewals = () => this.#world.prng.pick([0, 1, 3, 20]),
  ): Promise<boolean> {
    const world = this.#world;
    const [ID, TTL, grantedMs] = [BigInt(++this.#numbers), ttlMs / 1000, world.nowMs];
    if ((await this.call(place(), "LeaseGrant", { ID, TTL })) === undefined) return false;
    const compare = [{ key: lock, target: 1, createRevision: 0 }];
    const taken = await this.call(place(), "Txn", {
      compare,
      success: [{ requestPut: { key: lock, lease: ID } }],
    });
    if (taken?.succeeded) {
      world.count("locks held");
      this.#trusts(ID, grantedMs + ttlMs);
      for (let renewals = countRenewals(); renewals > 0 && !this.#isStopped; renewals--) {
        await world.sleep(300);
        const [sentMs, at] = [world.nowMs, place()];
        if (at === this.#etcd && !this.usesEtcd) return true;
        const renewed = await this.call(at, "LeaseKeepAlive", { ID });
        if (renewed?.TTL === 0n) {
          assert(!this.isCalm, "a lease that is renewed is not lost");
          return true;
        }
        if (renewed !== undefined) this.#trusts(ID, sentMs + ttlMs);
      }
      if (world.prng.chance(1, 4)) return true;
    }
    this.#trust.delete(ID);
    await this.call(place(), "LeaseRevoke", { ID });
    return taken?.succeeded === true;
  }

  #trusts(id: bigint, untilMs: number): void {
    const { nowMs } = this.#world;
    if (untilMs <= nowMs) return;
    for (const [other, otherMs] of this.#trust)
      assert(other === id || otherMs <= nowMs, `a lock has one holder, not the leases ${other} and ${id}`);
    this.#trust.set(id, untilMs);
  }

  #repeat(pauseMsMax: number, step: () => unknown): void {
    const world = this.#world;
    const run = async () => {
      for (; !this.#isStopped; await world.sleep(world.prng.int(0, pauseMsMax))) await step();
    };
    this.#running.push(run());
    world.beside(this.#running.at(-1));
  }

  async #register(client: string, place): Promise<void> {
    const { prng, timeline } = this.#world;
    const key = `register/${prng.int(1, 3)}`;
    const operation = prng.pick(["put", "put", "get", "get", "delete"]);
    const value = operation === "put" ? `${++this.#numbers}` : undefined;
    const method = { put: "Put", get: "Range", delete: "DeleteRange" }[operation];
    const start = timeline.stamp();
    const { process } = place;
    const { outcome, response: answer } = await this.#try(place, method, {
      key: toUtf8(key),
      ...(value && { value: toUtf8(value) }),
    });
    const found =
      operation === "get"
        ? { value: answer?.kvs[0] && fromUtf8(answer.kvs[0].value) }
        : { value, existed: operation === "delete" && answer ? answer.deleted > 0n : undefined };
    // A fenced etcd answers reads with its last state.
    if (place !== this.#etcd || operation !== "get" || this.#world.sites[0].record?.role !== "primary")
      this.#history.push({ client, operation, key, ...found, start, end: timeline.stamp(), outcome });
    if (answer === undefined || operation !== "put" || place === this.#etcd) return;
    const own = await this.call(place, "Range", { key: toUtf8(key), serializable: true });
    assert(
      own === undefined || place.process !== process || own.header.revision >= answer.header.revision,
      `a member has the writes that it has acknowledged: ${place.name} lacks ${answer.header.revision}`,
    );
  }

  /** Resolves with the revision that should come next. */
  async #watch(place, from: number): Promise<number> {
    const world = this.#world;
    let next = from;
    const told = ({ events, compactRevision }) => {
      next = Math.max(next, Number(compactRevision));
      for (const [revision, some] of Map.groupBy(events, ({ kv }) => Number(kv.modRevision))) {
        const wanted = world.lineage.revisions
          .get(next)
          ?.events.replace(/(\w+ \S+) [^,]*/g, "$1")
          .replace("expired", "delete");
        const found = some.map(({ type, kv }) => `${type === 0 ? "put" : "delete"} ${fromUtf8(kv.key)}`);
        if (revision !== next++ || `${found}` !== wanted)
          world.fail(`a watcher gets each event once: ${found} at ${revision}, not ${wanted} at ${next - 1}`);
        world.count("watched revisions");
      }
    };
    const stream = this.#connectionTo(place).open("Watch", told);
    stream.send({
      createRequest: { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), startRevision: from },
    });
    const hasEnded = await Promise.race([stream.ended, world.sleep(3000)]);
    assert(!(hasEnded && this.isCalm), "a client of the standby sees no error: its watch has ended");
    stream.cancel();
    return next;
  }

  /** Resolves with undefined after an error. */
  async call(place, method: string, request) {
    return (await this.#try(place, method, request)).response;
  }

  async #try(place, method: string, request): Promise<{ outcome: Outcome; response? }> {
    const connection = this.#connectionTo(place);
    if (place === this.#etcd)
      return connection.send(method, request, {}, 1500).then(
        (response) => ({ outcome: "ok", response }),
        (error) => {
          if (!(error instanceof RemoteError)) throw error;
          if (error.isAway) connection.retire();
          const mayBeDone = (error.isAway && !error.isUnsent) || error.message === errors.noSpace.message;
          return { outcome: mayBeDone ? "unknown" : "failed" };
        },
      );
    let response;
    const stream = connection.open(method, (message) => (response = message));
    stream.send(request, true);
    const timer = this.#world.env.clock.after(1500, () => stream.cancel());
    const outcome = await stream.ended;
    timer.cancel();
    assert(outcome === "ok" || !this.isCalm, `a client of the standby sees no error: ${method} has failed`);
    if (outcome !== "ok") connection.isUsable = false;
    return outcome === "ok" ? { outcome, response } : { outcome };
  }

  #connectionTo(place) {
    const { env } = this.#world;
    const known = this.#connections.get(place);
    if (known?.isUsable || known?.isRetired === false) return known;
    const connection =
      place === this.#etcd
        ? new MemberLink(place.address, { clock: env.clock, dialer: simGrpc(env) })
        : new GrpcConnection(env, { ...this.#etcd.address, host: place.name }, 65_535);
    this.#connections.set(place, connection);
    return connection;
  }
}
