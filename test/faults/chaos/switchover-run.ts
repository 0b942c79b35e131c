import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { ignoreKVError, KVError } from "../../../src/client/kv-error.ts";
import { Prng } from "../../../src/env/prng.ts";
import {
  awaitFollowing,
  awaitRole,
  killAll,
  Link,
  nameSource,
  patient,
  recordsOf,
  Sites,
  startAll,
} from "../../e2e/standby/sites.ts";
import type { Cluster } from "../../support/processes/cluster.ts";
import { until } from "../../support/wait.ts";
import { checkLinearizable } from "../history/linearizability.ts";
import { toJsonLine } from "../history/operation.ts";
import { ChaosClient, runOperation } from "./chaos-client.ts";
import { EtcdClient } from "./etcd-client.ts";
import { KeySpace } from "./key-space.ts";
import { Recorder } from "./recorder.ts";
import { sleep } from "./sleep.ts";
import { VersionLedger } from "./version-ledger.ts";

const clientCount = 4;
const faults = [
  "abort at the fence",
  "kill at the standby",
  "kill at the source",
  "abort",
  "pause",
  "cut",
] as const;
/** It makes a promotion last long enough for a fault to meet it. */
const distance = { lossPercent: 0, delayPercent: 100, delayMsMin: 10, delayMsMax: 10 };

const isMisdirected = ({ code, message }) =>
  code === "ErrStandby" || code === "ErrFenced" || (code === undefined && /standby|fenced/.test(message));

/** Switches two clusters over and back, each time with a fault, while clients use both. See DESIGN.md. */
export class SwitchoverRun {
  readonly recorder = new Recorder();
  readonly counts = { promotions: 0, aborted: 0, refusals: 0, locks: 0, watched: 0 };
  readonly problems: string[] = [];
  readonly #prng: Prng;
  readonly #print: (line: string) => void;
  readonly #sites = new Sites({ nodes: 3, etcd: {} });
  readonly #clusters = [this.#sites.source, this.#sites.standby];
  readonly #links = this.#clusters.map((from, at) => new Link(from, this.#clusters[1 - at], distance));
  readonly #ledger = new VersionLedger();
  readonly #stop = new AbortController();
  #watchedRevision = 0;
  #holder;

  constructor(seed: number, print: (line: string) => void) {
    this.#prng = new Prng(seed);
    this.#print = print;
  }

  async run(roundTrips: number): Promise<void> {
    const { source, standby } = this.#sites;
    const { atSource } = await this.#sites.start();
    this.#watchedRevision = await atSource.put("seeded", "2");
    await killAll(source);
    nameSource(source, standby);
    startAll(source);
    const keySpace = new KeySpace(clientCount);
    const clients = Array.from({ length: clientCount }, (_, index) => this.#clientOf(index, keySpace));
    const { signal } = this.#stop;
    const tasks = [
      ...clients.map((client) => client.run(signal)),
      this.#compete(),
      this.#compete(),
      this.#watch(),
    ].map((task) => task.catch((error) => this.problems.push(`${error.stack}`)));
    try {
      for (let turn = 0; turn < 2 * roundTrips && this.problems.length === 0; turn++)
        await this.#switch(
          this.#clusters[turn % 2],
          this.#clusters[1 - (turn % 2)],
          faults[turn < faults.length ? turn : this.#prng.int(0, faults.length - 1)],
        );
      await this.#awaitWrites();
      const revision = await atSource.put("seeded", "3");
      await until("the watcher has all", () => this.#watchedRevision >= revision || this.problems.length > 0);
    } finally {
      this.#stop.abort();
      await Promise.all(tasks);
      await Promise.all(clients.map(({ connected }) => connected.close()));
    }
    if (this.problems.length === 0) await this.#check();
  }

  /** Writes the history beside the logs of the first cluster, and returns the directories of both. */
  keep(): string[] {
    writeFileSync(
      join(this.#clusters[0].directory, "history.jsonl"),
      this.recorder.history.map(toJsonLine).join("\n"),
    );
    return this.#clusters.map(({ directory }) => directory);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const link of this.#links) link[Symbol.dispose]();
    await this.#sites[Symbol.asyncDispose]();
  }

  async #switch(from: Cluster, to: Cluster, fault: (typeof faults)[number]): Promise<void> {
    await awaitFollowing(to);
    await this.#awaitWrites();
    await using operator = to.client(patient);
    const { epoch } = await operator.standby.plan();
    const leaders = [await from.awaitLeader(), await to.awaitLeader()];
    if (fault === "abort at the fence") this.#links[this.#clusters.indexOf(to)].cutAtFence(to.endpoints);
    const promotion = operator.standby.promote({ epoch }).catch((error) => error);
    await Bun.sleep(this.#prng.int(0, 150));
    await this.#strike(fault, from, to, leaders, () => operator.standby.abort(), epoch);
    let outcome = await promotion;
    this.#print(`promotion ${this.counts.promotions + 1}, ${fault}: ${outcome.message ?? "done"}`);
    if (outcome instanceof Error && fault.startsWith("abort")) {
      this.counts.aborted++;
      await this.#awaitWrites();
    }
    const isPromoted = async () => {
      if (outcome instanceof Error)
        outcome = await to
          .cli(["standby", "promote", "--yes"], patient)
          .then(({ code, stderr }) => (code === 0 ? {} : new Error(stderr)));
      return !(outcome instanceof Error);
    };
    await until("the promotion", isPromoted, 60_000, () => outcome.message);
    this.counts.promotions++;
  }

  async #strike(fault, from: Cluster, to: Cluster, [fromLeader, toLeader], sendAbort, epoch): Promise<void> {
    const lastsMs = this.#prng.int(100, 1_500);
    const [cluster, index] = fault === "kill at the source" ? [from, fromLeader] : [to, toLeader];
    if (fault === "abort at the fence") await awaitRole(from, "the fence", ({ role }) => role === "fenced");
    if (fault.startsWith("abort")) {
      // It may come too late, or find the link cut.
      const abort = sendAbort().catch(ignoreKVError);
      await awaitRole(to, "a new epoch", (status) => status.epoch > epoch);
      for (const link of this.#links) link.isCut = false;
      await abort;
    }
    if (fault.startsWith("kill")) {
      await cluster.kill9(index);
      await Bun.sleep(lastsMs);
      cluster.restart(index);
    } else if (fault === "pause") {
      cluster.pause(index);
      await Bun.sleep(lastsMs);
      cluster.resume(index);
    } else if (fault === "cut") {
      for (const link of this.#links) link.isCut = true;
      await Bun.sleep(lastsMs);
      for (const link of this.#links) link.isCut = false;
    }
  }

  async #awaitWrites(): Promise<void> {
    const { history } = this.recorder;
    const from = history.length;
    const written = () =>
      history.slice(from).filter(({ operation, outcome }) => operation === "put" && outcome === "ok");
    await until("writes go on", () => written().length >= 30 || this.problems.length > 0);
  }

  /** Each request goes to a random cluster. So a standby's reads are checked, and any write that the wrong one takes. */
  #clientOf(index: number, keySpace: KeySpace): ChaosClient {
    const prng = this.#prng.fork();
    const connect = () => {
      const ends = this.#clusters.map((cluster) =>
        index % 2
          ? new EtcdClient(
              () => cluster.ports.map((_, at) => cluster.etcdAddress(at)),
              undefined,
              2_000,
              index,
            )
          : cluster.client({ timeoutMs: 2_000 }),
      );
      const send =
        (name) =>
        (...args) =>
          prng
            .pick(ends)
            [name](...args)
            .catch((error) => {
              if (error.outcome !== "refused" || !isMisdirected(error)) throw error;
              this.counts.refusals++;
              throw new KVError("not-done", "ErrStandby", error.message);
            });
      return {
        get: send("get"),
        put: send("put"),
        delete: send("delete"),
        close: () => Promise.all(ends.map((end) => end.close())),
      };
    };
    const { recorder } = this;
    return new ChaosClient({
      index,
      prng,
      lanes: 2,
      thinkMsMax: 20,
      valueBytesMax: 2_000,
      connect,
      keySpace,
      recorder,
      ledger: this.#ledger,
    });
  }

  /** Holds a lock at whichever cluster gives it. Nobody may get it while another holder has not been told of its loss. */
  async #compete(): Promise<void> {
    const [prng, { signal }] = [this.#prng.fork(), this.#stop];
    const ends = this.#clusters.map((cluster) => cluster.client({ timeoutMs: 2_000 }));
    for (; !signal.aborted; await sleep(20, signal)) {
      const lock = await prng
        .pick(ends)
        .lock("lock", { ttlMs: 1_000, waitMs: 3_000, signal })
        .catch(ignoreKVError);
      if (lock === undefined) continue;
      const before = this.#holder;
      if (before && (lock.fence <= before.lock.fence || !(before.isReleased || before.lock.signal.aborted)))
        throw new Error(`The lock has two holders, with the fences ${before.lock.fence} and ${lock.fence}`);
      const holder = { lock, isReleased: false };
      this.#holder = holder;
      this.counts.locks++;
      await sleep(prng.pick([20, 200, 2_000]), AbortSignal.any([signal, lock.signal]));
      holder.isReleased = true;
      await lock.release().catch(ignoreKVError);
    }
  }

  /** Moves to the other cluster whenever its watch ends, and must get each revision once. */
  async #watch(): Promise<void> {
    const { signal } = this.#stop;
    const ends = this.#clusters.map((cluster) => cluster.client(patient));
    for (let turn = 0; !signal.aborted; turn++, await sleep(20, signal)) {
      try {
        for await (const { revision } of ends[turn % 2].watch({
          prefix: "",
          from: this.#watchedRevision + 1,
          signal,
        })) {
          if (revision !== ++this.#watchedRevision)
            throw new Error(`A watch gave revision ${revision} in place of ${this.#watchedRevision}`);
          this.counts.watched++;
        }
      } catch (error) {
        if (!signal.aborted && error.code !== "ErrFenced") throw error;
      }
    }
  }

  async #check(): Promise<void> {
    const [atPrimary, atStandby] = this.#clusters.map((cluster) => cluster.client(patient));
    await awaitFollowing(this.#clusters[1]);
    for (const key of new Set(this.recorder.history.map(({ key }) => key)))
      this.recorder.add(await runOperation(atPrimary, "end", { operation: "get", key, isOwn: false }));
    for (const key of this.#ledger.keys) {
      const problem = this.#ledger.problemOf(key, await atPrimary.getRecord(key));
      if (problem !== undefined) this.problems.push(problem);
    }
    const verdict = checkLinearizable(this.recorder.history);
    if (!verdict.ok)
      this.problems.push(
        `The history of "${verdict.key}" is not linearizable:\n${verdict.explanation.join("\n")}`,
      );
    const revision = await atPrimary.put("seeded", "4");
    if (!Bun.deepEquals(await recordsOf(atPrimary, { revision }), await recordsOf(atStandby, { revision })))
      this.problems.push("The two clusters have different records");
    for (const { isRunning, log, logPath } of this.#clusters.flatMap(({ servers }) => servers))
      if (!isRunning || /takes writes too|has halted|a bug/.test(log))
        this.problems.push(`${logPath} tells of a fault:\n${log.slice(-2_000)}`);
  }
}
