import { spyOn } from "bun:test";
import { ClientCore } from "../../../../src/client/client-core.ts";
import { clientEndsOf } from "../../../../src/client/client-ends.ts";
import { askStandby } from "../../../../src/client/cluster/standby-calls.ts";
import { KVError } from "../../../../src/client/kv-error.ts";
import { defaultHistory } from "../../../../src/config/defaults.ts";
import { Prng } from "../../../../src/env/prng.ts";
import { assert } from "../../../../src/lib/assert.ts";
import * as host from "../../../../src/standby/host.ts";
import { withoutMark } from "../../../support/state/unmarked-promotion.ts";
import { EventLoop } from "../event-loop.ts";
import { PowerCut } from "../sim-disk.ts";
import { SimNet } from "../sim-net.ts";
import { SimProcess } from "../sim-process.ts";
import type { NetWeather } from "../sky.ts";
import { Timeline } from "../timeline.ts";
import { Lineage } from "./lineage.ts";
import { login, Site } from "./site.ts";

/** A server's error that no code has caught. A power cut ends a process at any line. */
let rejection: Error | undefined;
process.on("unhandledRejection", (error: Error) => {
  if (!(error instanceof PowerCut || error.cause instanceof PowerCut)) rejection ??= error;
});

/** Several clusters in one virtual time, with a process for their clients. Every state is checked against `lineage`. */
export class Sites {
  readonly timeline = new Timeline();
  readonly lineage = new Lineage(this);
  readonly sites: Site[] = [];
  readonly counts: Record<string, number> = {};
  readonly prng: Prng;
  readonly net: SimNet;
  readonly weather: NetWeather;
  readonly env;
  readonly #people = new SimProcess(this.timeline, { name: "people" });
  readonly #loop = new EventLoop(this.timeline, () => "the story goes on");
  readonly #lines: string[] = [];
  #names = 0;
  #dropsMarks = false;

  constructor(seed: number, weather = {}) {
    this.prng = new Prng(seed);
    const calm = {
      latencyMsMin: 0.1,
      latencyMsMax: 0.5,
      lossPerMille: 0,
      duplicatePerMille: 0,
      delayPerMille: 0,
    };
    this.weather = { ...calm, delayMsMax: 300, isChopped: false, ...weather };
    this.net = new SimNet(this.timeline, this.prng.fork(), this.weather);
    const newName = () => `${Bun.hash(`${seed} ${this.#names++}`).toString(36)}${this.#names}`;
    this.env = { clock: this.#people, net: this.net.of(this.#people, "people"), newName };
  }

  get nowMs(): number {
    return this.timeline.nowMs;
  }

  get machines() {
    return this.sites.flatMap(({ machines }) => machines);
  }

  add(name: string, size: number, settings = {}): Site {
    this.sites.push(new Site(this, name, size, { history: defaultHistory, ...settings }));
    return this.sites.at(-1);
  }

  readonly tell = (line: string): void => {
    const stamped = `${this.nowMs.toFixed(1).padStart(9)} ${line}`;
    if (process.env.TRACE === "1") console.log(stamped);
    this.#lines.push(stamped);
  };

  count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  fail(reason: string): void {
    this.#loop.fail(reason);
  }

  /** Rejects with the first failure, and the lines before it. */
  async run(story: () => Promise<void>): Promise<void> {
    let isDone = false;
    rejection = undefined;
    try {
      using _ = this.lineage.observe();
      const { asForcedPrimary } = host;
      using _marks = spyOn(host, "asForcedPrimary").mockImplementation((...args) =>
        this.#dropsMarks ? withoutMark(asForcedPrimary(...args)) : asForcedPrimary(...args),
      );
      this.#people.soon(() => this.beside(story().then(() => (isDone = true))));
      this.#loop.until("the story ends", 3_600_000, () => isDone);
    } catch (error) {
      rejection = error;
    }
    await new Promise((resolve) => setImmediate(resolve));
    if (rejection !== undefined)
      throw new Error(`${rejection.message}\n${this.#lines.slice(-60).join("\n")}`, { cause: rejection });
  }

  /** Lets work run that nobody awaits. Its failure ends the world. */
  beside(work: Promise<unknown>): void {
    work.catch((error) =>
      this.fail(error instanceof KVError || error.name === "AssertionError" ? error.message : error.stack),
    );
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resume) => this.#people.after(ms, resume));
  }

  async until(what: string, condition: () => unknown, msMax = 40_000): Promise<void> {
    for (const untilMs = this.nowMs + msMax; !(await condition()); await this.sleep(10))
      assert(this.nowMs < untilMs, `${what}, within ${msMax} ms`);
  }

  /** Sends an operator's request. Resolves with the answer, or with the error. */
  async ask(site: Site, request, timeoutMs = 10_000) {
    const core = new ClientCore(clientEndsOf(site.addresses, this.env), {
      env: this.env,
      timeoutMs,
      ...login,
    });
    this.tell(`the operator asks ${site.name}: ${JSON.stringify(request)}`);
    const answer = await askStandby(core.calls, request).catch(expected);
    this.tell(
      `${site.name} answers ${request.type}: ${answer.message ?? JSON.stringify(answer).slice(0, 300)}`,
    );
    void core.close();
    return answer;
  }

  /** A forced promotion is stored without the mark of a failover, as in the data of releases before 0.16.0. */
  async promote(site: Site, isForced = false) {
    this.#dropsMarks ||= isForced;
    const request = isForced ? { type: "force", purpose: "failover" } : { type: "promote", isForced };
    const plan = await this.ask(site, { type: "plan" });
    return plan instanceof KVError ? plan : this.ask(site, { ...request, epoch: plan.epoch });
  }

  async abortSoon(site: Site): Promise<void> {
    await this.until("an attempt", () => site.record?.attempt, 3000).catch(() => {});
    await this.sleep((this.prng.pick([1, 10, 60]) * this.prng.int(0, 100)) / 100);
    const answer = await this.ask(site, { type: "abort" });
    if (answer.wasPromoting) this.count("aborts that came in time");
  }

  /** Runs `change` for the link between each machine of one group and each of the other, in both directions. */
  between(one, other, change: (from: string, to: string) => void): void {
    for (const { name: a } of one)
      for (const { name: b } of other)
        if (a !== b) {
          change(a, b);
          change(b, a);
        }
  }
}

/** Returns a failure of a call, and throws a bug. */
export function expected(error: unknown): KVError {
  if (error instanceof KVError) return error;
  throw error;
}
