import { type KVClient, operations } from "../../../../src/client/kv-client.ts";
import { assert } from "../../../../src/lib/assert.ts";
import { checkLinearizable } from "../../history/linearizability.ts";
import { holdOnce, LockHistory } from "../../history/lock-workload.ts";
import type { Operation } from "../../history/operation.ts";
import type { Site } from "./site.ts";
import { expected, type Sites } from "./sites.ts";

/** The wall clocks of a cluster agree to this, and a member hears of a lease time a heartbeat late. */
const lagSlackMs = 250;

/** Programs that use all sites. They know no roles: a refusal sends them to the next site. */
export class Programs {
  readonly #world: Sites;
  readonly #history: Operation[] = [];
  readonly #locks = new LockHistory();
  readonly #stopped = new AbortController();
  /** When each revision that a put has made was acknowledged. */
  readonly #acknowledged: { revision: number; atMs: number }[] = [];
  readonly #running: Promise<void>[] = [];
  #values = 0;

  constructor(world: Sites) {
    this.#world = world;
  }

  start({ hasUsers, hasLarge, hasMany, compacts }): void {
    const { prng } = this.#world;
    for (let number = 0; number < 3; number++)
      this.#repeat(120, (client) => this.#register(`${number}`, client));
    this.#repeat(250, (client) => this.#lifetimes(client));
    if (prng.chance(2, 3)) for (const _ of [1, 2]) this.#repeat(50, (client) => this.#lock(client));
    if (prng.chance(1, 2)) this.#repeat(200, (client) => this.#watch(client), true);
    if (hasUsers) this.#repeat(500, (client) => this.#users(client));
    if (compacts) this.#repeat(8000, (client) => client.compact());
    if (hasLarge) this.#repeat(3000, (client) => this.#large(client));
    if (hasMany) this.#repeat(4000, (client) => this.#many(client));
    this.#world.beside(this.#checkLags());
  }

  /** Checks that one history across all sites is linearizable, and that the lock had one holder at a time. */
  async end(): Promise<void> {
    this.#stopped.abort();
    await Promise.all(this.#running);
    const verdict = checkLinearizable(this.#history);
    assert(verdict.ok, `the history is linearizable: ${verdict.explanation?.join("\n")}`);
    assert(this.#locks.problem === undefined, this.#locks.problem);
    const { counts } = this.#world;
    counts["calls that succeeded"] = this.#history.filter(({ outcome }) => outcome === "ok").length;
    counts["locks held"] = this.#locks.counts.locksHeld;
  }

  /** `step` fails, or resolves with false, to try the next site. A new client forgets the id of a wiped cluster. */
  #repeat(pauseMsMax: number, step: (client: KVClient) => Promise<unknown>, alwaysMoves = false): void {
    const world = this.#world;
    const clients = new Map<Site, KVClient>();
    const run = async () => {
      for (let at = 0; !this.#stopped.signal.aborted;) {
        const site = world.sites[at % world.sites.length];
        if (!clients.has(site)) clients.set(site, site.client({ timeoutMs: world.prng.pick([300, 1500]) }));
        const outcome = await step(clients.get(site)).catch(expected);
        if (outcome === false || outcome instanceof Error || alwaysMoves) at++;
        if (outcome?.code === "Deadline") {
          void clients.get(site).close();
          clients.delete(site);
        }
        const pauseMs = world.prng.int(0, outcome instanceof Error ? Math.min(200, pauseMsMax) : pauseMsMax);
        for (const untilMs = world.nowMs + pauseMs; world.nowMs < untilMs && !this.#stopped.signal.aborted;)
          await world.sleep(Math.min(500, untilMs - world.nowMs));
      }
      for (const client of clients.values()) void client.close();
    };
    this.#running.push(run());
    world.beside(this.#running.at(-1));
  }

  async #register(name: string, client: KVClient): Promise<unknown> {
    const { prng, timeline } = this.#world;
    const key = `register/${prng.int(1, 3)}`;
    const operation = prng.pick(["put", "put", "get", "get", "get", "delete"]);
    const value = operation === "put" ? `${++this.#values}` : undefined;
    const start = timeline.stamp();
    const answer = await client[operation](key, ...(value === undefined ? [] : [value])).catch(expected);
    const outcome = answer instanceof Error ? (answer.outcome === "unknown" ? "unknown" : "failed") : "ok";
    const found =
      outcome !== "ok"
        ? {}
        : operation === "get"
          ? { value: answer }
          : operation === "delete"
            ? { existed: answer }
            : {};
    this.#history.push({
      client: name,
      operation,
      key,
      value,
      ...found,
      start,
      end: timeline.stamp(),
      outcome,
    });
    if (operation === "put" && outcome === "ok")
      this.#acknowledged.push({ revision: answer, atMs: timeline.nowMs });
    // Half of the reads are at a site that did not take the last write.
    return answer instanceof Error ? answer : prng.chance(1, 2);
  }

  async #lifetimes(client: KVClient): Promise<unknown> {
    const { prng } = this.#world;
    const [key, ttlMs] = [`brief/${prng.int(1, 5)}`, prng.pick([20, 300, 2500])];
    if (prng.chance(1, 3)) return client.put(key, "v", { ttlMs });
    if (prng.chance(1, 4))
      return client.transaction().then(operations.delete(key), operations.put(key, "again"));
    const lease = await client.leases.grant({ ttlMs });
    if (prng.chance(3, 4)) await client.put(key, "v", { lease });
  }

  #lock(client: KVClient): Promise<boolean> {
    const world = this.#world;
    const holder = {
      client,
      clock: world.env.clock,
      prng: world.prng,
      history: this.#locks,
      hasGoodClock: true,
    };
    return holdOnce(
      { ...holder, ttlMs: 800, workMsMax: 2000, pause: (ms) => world.sleep(ms) },
      this.#stopped.signal,
    );
  }

  async #watch(client: KVClient): Promise<void> {
    const { lineage, prng } = this.#world;
    let [last, left] = [undefined, prng.int(10, 100)];
    for await (const { revision, events } of client.watch({ prefix: "", signal: this.#stopped.signal })) {
      const wanted = lineage.revisions
        .get(revision)
        .events.split(",")
        .map((event) => event.split(" ", 2).join(" "));
      const found = events.map(({ type, keyText }) => `${type} ${keyText}`);
      assert(`${found}` === `${wanted}`, `a watcher gets revision ${revision} whole`);
      assert(
        last === undefined || revision === last + 1,
        `a watcher gets revision ${revision} after ${last}`,
      );
      this.#world.count("watched revisions");
      last = revision;
      if (--left === 0) return;
    }
  }

  async #users(client: KVClient): Promise<void> {
    const { prng } = this.#world;
    const name = `user${prng.int(1, 2)}`;
    const changes = [
      () => client.users.add(name, "password"),
      () => client.users.delete(name),
      () => client.users.setPassword(name, `password${++this.#values}`),
      () => client.roles.add(name),
      () => client.roles.delete(name),
      () => client.roles.grant(name, "read", { prefix: `${this.#values}` }),
      () => client.users.grant(name, name),
    ];
    await prng
      .pick(changes)()
      .catch((error) => (error.code === "ErrUsers" ? undefined : Promise.reject(error)));
  }

  /** A revision that is larger than a batch and a command. */
  async #large(client: KVClient): Promise<void> {
    if (this.#world.counts["large revisions"] >= 3) return;
    const value = Buffer.alloc(600_000, `${++this.#values}`);
    await client.batch([1, 2, 3, 4, 5].map((at) => ({ type: "put", key: `large/${at}`, value })));
    this.#world.count("large revisions");
    await client.deleteRange({ prefix: "large/" });
  }

  /** Revisions that are written over several turns. */
  async #many(client: KVClient): Promise<void> {
    if (this.#world.counts["long revisions"] >= 1) return;
    await client.batch(
      Array.from({ length: 8300 }, (_, at) => ({ type: "put", key: `many/${at}`, value: "" })),
    );
    this.#world.count("long revisions");
    await client.deleteRange({ prefix: "many/" });
  }

  async #checkLags(): Promise<void> {
    const world = this.#world;
    for (; !this.#stopped.signal.aborted; await world.sleep(97))
      for (const { name, member, process } of world.machines) {
        if (member?.standby.record.role !== "following") continue;
        const missing = this.#acknowledged.find(({ revision }) => revision > member.status.revision);
        if (missing === undefined) continue;
        const [lagMs, trueMs] = [member.standby.lagMs, process.nowMs - missing.atMs];
        assert(
          lagMs + lagSlackMs >= trueMs,
          `the lag is true: ${name} tells ${lagMs} ms, and lacks a write of ${trueMs} ms ago`,
        );
      }
  }
}
