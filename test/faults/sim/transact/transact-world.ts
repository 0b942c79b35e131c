/**
 * Several clients run random transactions on a few keys, beside plain writes, expiries and compactions, while servers crash
 * and replies get lost.
 */
import { KVError } from "../../../../src/client/kv-client.ts";
import { Prng } from "../../../../src/env/prng.ts";
import { type RecordedCall, SerializabilityChecker } from "./checker.ts";
import { SimCluster } from "./cluster.ts";
import {
  compoundKeys,
  type Done,
  drawCompound,
  drawRead,
  drawWrite,
  isWrite,
  nameOf,
  runStep,
  type Step,
} from "./model.ts";

const faultyMs = 5000;
const [dataPrefix, markPrefix] = ["data/", "marks/"];

class Refusal extends Error {}

export class TransactWorld {
  /** What has happened, so that a test can tell that the worlds cover it. */
  readonly counts = {
    commits: 0,
    readOnly: 0,
    repeats: 0,
    compactedReads: 0,
    thrown: 0,
    notDone: 0,
    unknownApplied: 0,
    unknownLost: 0,
    lostReplies: 0,
    expiries: 0,
    plainWrites: 0,
    restarts: 0,
  };
  readonly #checker = new SerializabilityChecker();
  readonly #cluster: SimCluster;
  readonly #prng: Prng;
  readonly #keys: string[];
  readonly #hasLargeValues: boolean;
  readonly #hasCompoundSteps: boolean;
  #values = 0;
  #isOver = false;

  /** Without `hasCompoundSteps`, the functions make no increments, renames and swaps. */
  constructor(seed: number, hasCompoundSteps = true) {
    this.#hasCompoundSteps = hasCompoundSteps;
    const prng = new Prng(seed);
    this.#prng = prng;
    const perMille = prng.pick([0, 0, 5]);
    const weather = {
      latencyMsMin: 0.2,
      latencyMsMax: prng.pick([0.5, 3]),
      lossPerMille: perMille,
      duplicatePerMille: perMille,
      delayPerMille: perMille,
      delayMsMax: 100,
    };
    this.#cluster = new SimCluster(prng.fork(), { weather, diskMs: [0.5, prng.pick([2, 10])] });
    const digits = [..."012345"].slice(0, prng.int(2, 6));
    this.#keys = [..."abc"].flatMap((group) => [group, ...digits.map((digit) => `${group}/${digit}`)]);
    this.#hasLargeValues = prng.chance(1, 4);
  }

  /** Throws if the history is not strictly serializable. */
  run(): this {
    this.#cluster.run(() => this.#story());
    this.#checker.check();
    for (const call of this.#checker.calls)
      if (call.outcome === "unknown")
        this.counts[this.#checker.wasApplied(call) ? "unknownApplied" : "unknownLost"]++;
    return this;
  }

  async #story(): Promise<void> {
    const [cluster, prng] = [this.#cluster, this.#prng];
    const observer = cluster.program("observer");
    const patiently = { timeoutMs: 60_000 };
    await observer.client.get("formed", patiently);
    this.#observe(observer.client).catch((error) => cluster.loop.fail(error.stack));
    const programs = Array.from({ length: prng.int(2, 4) }, (_, at) => cluster.program(`c${at}`));
    const repeat = async ({ sleep }, pauseMsMax: number, work: () => unknown) => {
      for (await sleep(prng.int(0, pauseMsMax)); !this.#isOver; await sleep(prng.int(0, pauseMsMax)))
        await work();
    };
    const loops = programs.flatMap((program) => [
      ...Array.from({ length: prng.int(1, 3) }, () => repeat(program, 60, () => this.#transact(program))),
      repeat(program, 200, () => this.#writePlainly(program)),
    ]);
    // The watch must not lose its history.
    const compact = () => observer.client.compact(this.#checker.lastRevision).catch(ignoreKVError);
    loops.push(repeat(observer, 400, compact));
    loops.push(repeat(observer, 700, () => this.#disturb(prng.pick(programs), observer)));
    loops.push(observer.sleep(faultyMs).then(() => (this.#isOver = true)));
    await Promise.all(loops);
    // A write with an unknown outcome may still be on its way.
    await Promise.all(programs.map(({ client }) => client.close()));
    await observer.sleep(1000);
    const last = await observer.client.put("last", "", patiently);
    while (this.#checker.lastRevision < last) await observer.sleep(10);
  }

  async #observe(client): Promise<void> {
    for await (const { events } of client.watch({ from: 2, timeoutMs: 60_000, onDelay() {} })) {
      if (events.length === 0) continue;
      const within = (prefix: string) =>
        events.flatMap(({ keyText, record }) =>
          keyText.startsWith(prefix)
            ? [[keyText.slice(prefix.length), nameOf(record?.valueText) ?? undefined]]
            : [],
        );
      const marks = within(markPrefix).map(([name]) => name);
      this.#checker.addRevision(events[0].revision, within(dataPrefix), marks);
      this.counts.expiries += events.filter(({ type }) => type === "expired").length;
    }
  }

  async #disturb(program, { sleep }): Promise<void> {
    const [{ net, members, leader }, prng] = [this.#cluster, this.#prng];
    const victim = leader !== undefined && prng.chance(2, 3) ? leader : prng.pick(members);
    const { host } = victim.address;
    const kind = prng.pick(["replies", "replies", "replies", "requests", "restart", "partition", "pause"]);
    if (kind === "restart") {
      this.counts.restarts++;
      return victim.restart(prng.pick(["kill", "kill", "lost", "kept", "torn"]), prng.int(0, 500));
    }
    if (kind === "pause") return victim.process?.pause(prng.int(10, 600));
    if (kind === "partition")
      for (const { address } of members.filter((member) => member !== victim)) {
        net.cut(host, address.host, "hold");
        net.cut(address.host, host, "hold");
      }
    else if (kind === "replies") net.cut(host, program.name, "hold");
    else net.cut(program.name, host, "hold");
    await sleep(prng.int(5, kind === "partition" ? 700 : 300));
    // The reset discards what the cut has held back.
    if (kind !== "partition") net.reset(host, program.name);
    this.counts.lostReplies += Number(kind === "replies");
    net.healAll();
  }

  #drawWrite(): Step {
    const prng = this.#prng;
    const padding = this.#hasLargeValues && prng.chance(1, 15) ? " ".repeat(140_000) : "";
    const options = prng.chance(1, 5) ? { ttlMs: prng.pick([prng.int(10, 200), "keep"]) } : undefined;
    return drawWrite(prng, this.#keys, `v${++this.#values}${padding}`, options);
  }

  async #writePlainly({ client }): Promise<void> {
    const [data, step, { floor }] = [client.namespace(dataPrefix), this.#drawWrite(), this.#checker];
    try {
      if (step.type === "delete") await data.delete(step.key);
      else if (step.type === "deleteRange") await data.deleteRange(step.range);
      else {
        const lease = this.#prng.chance(1, 8) ? await client.leases.grant({ ttlMs: 100 }) : undefined;
        const revision = await data.put(step.key, step.value, { ...step.options, lease });
        if (revision <= floor) throw new Error(`not in real-time order: a put has the revision ${revision}`);
        this.#checker.reported(revision);
      }
      this.counts.plainWrites++;
    } catch (error) {
      ignoreKVError(error);
    }
  }

  async #transact({ client, sleep }): Promise<void> {
    const [prng, checker, { counts }] = [this.#prng, this.#checker, this];
    const call: RecordedCall = { attempts: [] };
    const number = checker.calls.push(call);
    const onlyReads = prng.chance(1, 5);
    const work = async (tx) => {
      const attempt = { name: `${number}.${call.attempts.length}`, steps: [], floor: checker.floor };
      // Only a compaction repeats a function that still waits for a read.
      counts.compactedReads += Number(call.attempts.at(-1)?.steps.some((done) => !done.isAnswered) ?? false);
      counts.repeats += Number(call.attempts.push(attempt) > 1);
      const data = tx.namespace(dataPrefix);
      const run = async (step: Step) => {
        const done: Done = { step, isAnswered: false };
        attempt.steps.push(done);
        done.result = await runStep(data, step, client.namespace(dataPrefix));
        done.isAnswered = true;
      };
      const readKeys = this.#hasCompoundSteps ? [...this.#keys, ...compoundKeys] : this.#keys;
      const draw = () => (onlyReads || prng.chance(3, 5) ? drawRead(prng, readKeys) : this.#drawWrite());
      for (let rounds = prng.int(1, 3); rounds > 0; rounds--) {
        await Promise.all(Array.from({ length: prng.pick([1, 1, 1, 2, 3]) }, () => run(draw())));
        if (this.#hasCompoundSteps && !onlyReads && prng.chance(1, 2))
          await run(drawCompound(prng, this.#keys, `v${++this.#values}`));
        if (prng.chance(1, 4)) await sleep(prng.int(0, 30));
      }
      if (!onlyReads) await run(this.#drawWrite());
      if (attempt.steps.some(({ step }) => isWrite(step))) tx.put(markPrefix + attempt.name, "");
      if (prng.chance(1, 20)) throw new Refusal();
      return attempt;
    };
    const controller = new AbortController();
    if (prng.chance(1, 10)) void sleep(prng.int(0, 30)).then(() => controller.abort());
    const options = {
      timeoutMs: prng.pick([20, 100, 100, 3000, 3000]),
      signal: controller.signal,
      onCommit: (revision) => (call.revision = revision),
    };
    try {
      const attempt = await client.transact(work, options);
      if (attempt !== call.attempts.at(-1))
        throw new Error(`The call ${number} has an earlier attempt's result`);
      if (attempt.steps.some((done) => !done.isAnswered))
        throw new Error(`The attempt ${attempt.name} has committed after a compaction`);
      call.outcome = "committed";
      counts[onlyReads ? "readOnly" : "commits"]++;
      checker.reported(call.revision ?? 0);
    } catch (error) {
      if (!(error instanceof Refusal) && !["Deadline", "Aborted"].includes(error.code)) throw error;
      call.outcome = error instanceof Refusal ? "thrown" : error.outcome;
      if (call.outcome !== "unknown") counts[call.outcome === "thrown" ? "thrown" : "notDone"]++;
    }
  }
}

function ignoreKVError(error: unknown): void {
  if (!(error instanceof KVError)) throw error;
}
