import { getEventListeners } from "node:events";
import { pageBytes } from "../../../src/client/client-limits.ts";
import { KVError } from "../../../src/client/kv-client.ts";
import { clientSnapshotsMax } from "../../../src/service/service-limits.ts";
import { World } from "../../support/simulated/world.ts";
import type { Use } from "./calls.ts";
import { type Servers, WiredClient } from "./wired-client.ts";

type Way = "signal" | "timeout" | "break" | "close";

interface Plan {
  readonly way: Way;
  readonly servers: Servers;
  /** When the fault begins, or with sound servers the call is abandoned. 0 is before the call, 1 right after it. */
  readonly step: number;
}

/** A call that has failed may wait half a second for the revocation of its lease. */
const settlesWithinMs = 600;
const faultMsMax = 2500;
const clientTimeoutMs = 4000;
const shortTtlMs = 1000;
/** The first run of an endless call is abandoned after this time. */
const endlessMs = 30;

/** One cluster, and the clients that abandon one call on it, all at the same time. */
export class Trials {
  readonly #world: World;
  readonly #use: Use;
  readonly #problems = new Set<string>();
  readonly #held = [];
  readonly #objects = [];
  #other;
  #given;
  #unformedPort = 0;
  #keyCount = 0;
  #isAwake = false;
  #isLoop = false;
  #isSnapshot = false;

  private constructor(seed: number, use: Use) {
    this.#world = new World(1, seed);
    this.#use = use;
  }

  static async start(seed: number, use: Use): Promise<Trials> {
    const trials = new Trials(seed, use);
    await trials.#run(trials.#prepare());
    return trials;
  }

  /** Returns the objects that the program gets its hands on, in one undisturbed run of each call. */
  static async objectsOf(uses: Use[]): Promise<object[]> {
    const trials = await Trials.start(1, uses[0]);
    for (const use of uses) await trials.#run(trials.#try(use));
    return trials.#objects.filter((object) => typeof object === "object" && object !== null);
  }

  /** The test runner itself fails a test at an unhandled rejection. */
  async problems(): Promise<string[]> {
    await this.#run(this.#tryAll());
    return [...this.#problems].slice(0, 5);
  }

  async #prepare(): Promise<void> {
    const world = this.#world;
    world.start();
    const unformed = world.add();
    unformed.start({ me: 0, servers: [unformed.address, world.add().address, world.add().address] });
    this.#unformedPort = unformed.address.port;
    const other = this.#wire({}).client;
    this.#other = other;
    await other.put("pages/a", `"${"x".repeat(pageBytes)}"`);
    await other.batch(["pages/b", "pages/c", "small"].map((key) => ({ type: "put", key, value: "1" })));
    await other.users.add("ada", "a secret");
    await other.users.add("bob", "a secret");
    const leadership = await other.elect("election", "0", { ttlMs: 600_000 });
    const hold = async (name) => void this.#held.push(await other.lock(name, { ttlMs: 600_000 }));
    const revision = await other.put("tick", "0");
    const [{ nodeId: leaderId }] = await other.status();
    // An endless loop needs an item after which it can break.
    const tick = () => {
      void other.batch(
        ["tick", leadership.key].map((key) => ({ type: "put", key, value: "1", lease: leadership.lease })),
      );
      world.clock.after(500, tick);
    };
    world.clock.after(10, tick);
    this.#given = { other, revision, leaderId, hold, sleep: (ms) => this.#sleep(ms) };
  }

  async #tryAll(): Promise<void> {
    const { steps, wired } = await this.#try(this.#use);
    await wired.client.close();
    const ways: Way[] = ["close"];
    if (this.#use.run.length === 3) ways.push("signal", "timeout");
    if (this.#isLoop) ways.push("break");
    const plans: Plan[] = [];
    for (const way of ways)
      for (let step = 0; step <= steps; step++)
        for (const servers of ["sound", "silent", this.#world.prng.chance(1, 2) ? "down" : "unformed"])
          plans.push({ way, servers, step });
    // A server has only a few snapshots open at a time.
    const atOnce = this.#isSnapshot ? clientSnapshotsMax : plans.length;
    const tried = [];
    while (plans.length > 0)
      tried.push(...(await Promise.all(plans.splice(0, atOnce).map((plan) => this.#try(this.#use, plan)))));
    await this.#sleep(clientTimeoutMs + shortTtlMs);
    for (const { wired, report } of tried) wired.onStep = () => report("the client does not come to rest");
    await this.#sleep(shortTtlMs);
    await this.#checkServer();
    for (const { wired } of tried) wired.onStep = () => {};
    await Promise.all(tried.map(({ wired, report }) => this.#close(wired, report)));
  }

  async #checkServer(): Promise<void> {
    await Promise.all(this.#held.map((lock) => lock.release()));
    await this.#sleep(10);
    const [{ watches, leases }] = await this.#other.status();
    // The election has one of each.
    if (watches > 1) this.#problems.add(`${watches - 1} watches are left`);
    if (leases > 1) this.#problems.add(`${leases - 1} leases are left`);
    if (!this.#isSnapshot) return;
    for (let count = 0; count < clientSnapshotsMax; count++)
      await this.#other.snapshot().catch(() => this.#problems.add("a snapshot is left"));
  }

  async #close(wired: WiredClient, report): Promise<void> {
    await wired.client.close();
    // A dropped socket reports its end in the next iteration of the event loop.
    await this.#sleep(3);
    if (wired.leftovers.length > 0) report(`the closed client has ${wired.leftovers.join(", ")}`);
  }

  /** Runs a call once. Without a plan nothing disturbs it, and its steps are counted. */
  async #try(use: Use, plan?: Plan) {
    const { prng } = this.#world;
    const { way, servers = "sound", step } = plan ?? {};
    const report = (problem) =>
      this.#problems.add(
        `${plan ? `${way} at step ${step}, ${servers} servers` : "undisturbed"}: ${problem}`,
      );
    const login = plan && prng.chance(1, 4) ? { user: "ada", password: "a secret" } : {};
    const wired = this.#wire({ timeoutMs: clientTimeoutMs, ...login });
    const closesAtOnce = way === "close" || (plan !== undefined && prng.chance(1, 2));
    // A client that can reach the servers must revoke its leases. Any other must let them expire.
    const mustRevoke = servers === "sound" && way !== "close" && !/revoke|release/.test(use.run);
    const given = {
      ...this.#given,
      key: `keys/${this.#keyCount++}`,
      ttlMs: mustRevoke ? 600_000 : shortTtlMs,
      slowMs: plan ? 3500 : 20,
    };
    const object = await use.of(wired.client, given);
    const delayMs = servers === "sound" ? 0 : prng.int(0, prng.chance(1, 2) ? 100 : faultMsMax);
    const timeoutMs = servers === "sound" ? 1 + step : 1 + delayMs;
    const controller = new AbortController();
    const options = { signal: controller.signal, ...(way === "timeout" && { timeoutMs }) };

    const abandoned = Promise.withResolvers();
    let [steps, isAbandoned, isDisturbed, closed] = [0, false, false, undefined];
    const abandon = () => {
      if (way === "signal") controller.abort();
      if (way === "close") closed = this.#close(wired, report);
      isAbandoned = true;
      abandoned.resolve();
    };
    const disturb = async (microtasks) => {
      if (isDisturbed || plan === undefined) return;
      isDisturbed = true;
      for (; microtasks > 0; microtasks--) await undefined;
      wired.servers = servers;
      if (delayMs > 0) await this.#sleep(delayMs);
      abandon();
    };
    wired.onStep = () => void (steps++ === step && disturb(steps <= 2 ? 0 : prng.int(1, 12)));
    // With other delays of the network, a call can take fewer steps than it did at first.
    void this.#sleep(100).then(() => disturb(0));

    const loop = async (items) => {
      this.#isLoop = true;
      this.#isSnapshot ||= "rowCount" in items;
      const waitsAt = prng.int(0, 1);
      let count = 0;
      for await (const _ of items) {
        wired.onStep();
        // A slow consumer lets the client read ahead.
        if (way === "break" && count++ === waitsAt) await abandoned.promise;
        if (way === "break" && isAbandoned) break;
      }
    };
    const call = async () => {
      wired.onStep();
      const returned = use.run(object, given, options);
      wired.onStep();
      const result = await returned;
      if (plan === undefined)
        this.#objects.push(wired.client, ...Object.values(wired.client), object, object.ready, result);
      if (result?.[Symbol.asyncIterator]) await loop(result);
      return result;
    };
    let outcome;
    const settled = call().then(
      (result) => (outcome = { result }),
      (error) => (outcome = { error }),
    );
    const settles = (ms) => Promise.race([settled, this.#sleep(ms)]).then(() => outcome !== undefined);

    if (plan === undefined) await settles(use.isEndless ? endlessMs : clientTimeoutMs);
    else {
      await abandoned.promise;
      // A loop can break only after an item, and the time limit is for each page.
      const waitsForServers = way === "break" || (way === "timeout" && use.isEndless);
      const limitMs = settlesWithinMs + (way === "timeout" ? timeoutMs : 0);
      if (!(await settles(limitMs)) && !waitsForServers)
        report(`the call has not settled after ${limitMs} ms`);
    }
    const counted = steps;
    if (outcome === undefined && way === "break") {
      wired.servers = "sound";
      if (!(await settles(clientTimeoutMs))) report("the loop has not ended");
    }
    if (outcome === undefined) controller.abort();
    if (!(await settles(settlesWithinMs))) report("the call never settles");
    const { result, error } = outcome ?? {};
    if (error !== undefined && !(error instanceof KVError)) report(`it rejects with ${error?.stack}`);
    if (plan === undefined && !use.isEndless && error?.code !== use.refusal) report(`it ends with ${error}`);

    const release = async () => {
      for (const own of [result, object]) {
        own?.[Symbol.dispose]?.();
        if (own !== wired.client) await own?.[Symbol.asyncDispose]?.();
      }
    };
    if (mustRevoke) await release();
    if (closesAtOnce) await (closed ?? this.#close(wired, report));
    wired.servers = "sound";
    if (!mustRevoke) await release();
    await this.#sleep(1);
    if (getEventListeners(controller.signal, "abort").length > 0) report("its signal still has a listener");
    return { steps: counted, wired, report };
  }

  #wire(options): WiredClient {
    return new WiredClient(this.#world, this.#unformedPort, options, () => (this.#isAwake = true));
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resume) =>
      this.#world.clock.after(ms, () => {
        this.#isAwake = true;
        resume();
      }),
    );
  }

  /** Like `World.wait`, but quicker: most milliseconds have no event of a client, and so no promises to wait for. */
  async #run(work: Promise<unknown>): Promise<void> {
    let isSettled = false;
    const settle = () => {
      isSettled = true;
    };
    work.then(settle, settle);
    for (let ms = 0; !isSettled; ms++) {
      if (ms > 600_000) throw new Error("The trials do not end");
      this.#world.clock.run(1);
      for (const machine of this.#world.machines) machine.runDisk();
      if (!this.#isAwake && ms % 50 > 0) continue;
      this.#isAwake = false;
      await new Promise((resume) => setImmediate(resume));
    }
    await work;
  }
}
