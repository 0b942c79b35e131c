/**
 * One seeded world of invariants.release.search.test.ts. The model knows which cluster has had which state, and which one has
 * written which file. It never reads the record of the backups.
 */
import { ok } from "node:assert";
import { readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { Prng } from "../../../src/env/prng.ts";
import { newKeyFile, noKeys, readKeyFile } from "../../../src/env/storage/backup-keys.ts";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { temporaryDirectory } from "../../support/state/directories.ts";
import { checkMs, Site } from "./site.ts";

const everyMs = 2_400;
/** The manual's minute. */
const minuteMs = 3 * checkMs;
/** A backup is ready this long after the moment whose state it has. */
const snapshotMsMax = 200;
const isFull = (name) => name.endsWith(".kvraft");
const stemOf = (name) => name.split(".")[0];
const textOf = (entries) => JSON.stringify([...entries].sort());

/** A site, and the keys that it had at each revision. */
class Cluster {
  readonly site;
  readonly name;
  readonly states;
  /** The files from before it was copied. */
  readonly inherited;
  revision;

  constructor(site, name, states = new Map([[1, new Map()]]), inherited = new Set()) {
    Object.assign(this, { site, name, states, inherited });
    this.revision = Math.max(...states.keys());
  }

  async write(prng) {
    const [key, value] = [`key${prng.int(0, 5)}`, `${this.name} ${prng.u32()}`];
    const revision = await this.site.put(key, value);
    this.states.set(revision, new Map(this.states.get(this.revision)).set(key, value));
    this.revision = revision;
  }

  hasHad({ backup, rows }) {
    const keys = rows.flatMap(({ key, value }) => (key ? [[fromUtf8(key), fromUtf8(value)]] : []));
    return this.states.has(backup.revision) && textOf(keys) === textOf(this.states.get(backup.revision));
  }
}

class Run {
  readonly counts = { restores: 0, questions: 0, removals: 0 };
  readonly #prng;
  readonly #store;
  readonly #keep;
  /** The meant cluster, and the others that run. */
  #own;
  #others = [];
  /** Whether the store has only ever had one cluster, so that a restore has no reason to ask. */
  #isAlone = true;
  /** Each file's cluster, and when it was stored. */
  readonly #files = new Map();
  /** The stems of the chains that this run has harmed, and of those that retention has removed. */
  readonly #harmed = new Set();
  readonly #rotated = new Set();
  #violation;

  constructor(seed, keys) {
    const prng = new Prng(seed);
    this.#prng = prng;
    this.#keep = prng.int(1, 3);
    const settings = { everyMs, keep: this.#keep, testEveryMs: 4 * everyMs };
    const site = new Site(prng.u32(), settings, {}, { count: prng.pick([1, 1, 3]), keys });
    this.#own = new Cluster(site, "production");
    this.#store = Object.assign(site.store, { keys, stepMs: 10 });
    site.store.onWrite = (writer, name) => this.#files.set(name, { writer, atMs: site.store.nowMs });
    site.store.onRemove = (remover, name) => (this.#violation ??= this.#judgeRemoval(remover, name));
  }

  async run() {
    const incidents = {
      copy: () => this.#copy(),
      clock: () => this.#wrongClock(),
      restore: () => this.#restoreAndGoOn(),
      outage: () => this.#outage(),
      loss: () => this.#loseFile(),
      change: () => this.#changeByte(),
      crash: () => this.#crash(),
    };
    await this.#own.site.settle();
    await this.#work(everyMs);
    for (let count = 0; count < 4; count++) {
      const kind = this.#prng.pick([...Object.keys(incidents), "copy", "loss", "clock"]);
      this.counts[kind] = (this.counts[kind] ?? 0) + 1;
      await incidents[kind]();
      await this.#work(this.#prng.int(0, everyMs));
      await this.#own.site.settle();
      await this.#checkRestores();
    }
    for (const { site } of [this.#own, ...this.#others]) site.destroy();
    return this.counts;
  }

  /** What has happened, the logs, and the files with their clusters. */
  get trace() {
    const clusters = [this.#own, ...this.#others];
    const nameOf = (site) => clusters.find((each) => each.site === site)?.name ?? "an earlier one";
    const files = this.#store.names.map((name) => `${name} by ${nameOf(this.#files.get(name)?.writer)}`);
    const logs = clusters.flatMap(({ name, site, revision }) => [
      `${name} at ${revision}`,
      ...site.lines.slice(-25),
    ]);
    return [JSON.stringify({ keep: this.#keep, ...this.counts }), ...logs, ...files].join("\n");
  }

  /** All clusters write and compact for a while. */
  async #work(ms, clusters = [this.#own, ...this.#others]) {
    for (const endMs = this.#store.nowMs + ms; this.#store.nowMs < endMs;) {
      const cluster = this.#prng.pick(clusters);
      await cluster.write(this.#prng);
      if (this.#prng.chance(1, 8)) await cluster.site.world.wait(cluster.site.client.compact());
      await this.#store.run(this.#prng.int(20, 300));
      this.#checkSaved(cluster);
      ok(this.#violation === undefined, this.#violation);
    }
  }

  async #copy() {
    const [prng, own] = [this.#prng, this.#own];
    for (const { site } of this.#others.splice(0)) site.destroy();
    const site = own.site.copy(prng.u32(), { isStopped: true });
    const copy = new Cluster(
      site,
      `copy ${site.store.nowMs}`,
      new Map(own.states),
      new Set(this.#files.keys()),
    );
    site.cluster = copy;
    await this.#work(prng.pick([0, 0, everyMs]));
    const isStopped = prng.chance(1, 4);
    if (isStopped) await own.site.world.stop();
    // While neither can list the store, both continue one chain.
    const isBlind = !isStopped && prng.chance(1, 2);
    if (isBlind) own.site.fault = "refused for lists";
    await site.restart();
    await copy.write(prng);
    await site.settle();
    if (isBlind) site.fault = "refused for lists";
    for (let count = prng.int(0, 3); count > 0; count--) await copy.write(prng);
    this.#others.push(copy);
    this.#isAlone = false;
    if (isStopped) await own.site.restart();
    // From the moment at which the meant cluster has saved again, the store shows both.
    await own.write(prng);
    await own.site.settle();
    await this.#checkRestores();
    own.site.fault = site.fault = undefined;
    await this.#work(this.#keep * everyMs);
  }

  async #wrongClock() {
    const { machines } = this.#own.site.world;
    const wrong = this.#prng.chance(1, 2) ? machines : [this.#own.site.saver ?? machines[0]];
    const set = (skewMs) => wrong.map((machine) => (machine.skewMs = machine.clock.skewMs = skewMs));
    const leapMs = this.#prng.pick([-86_400_000, -7_200_000, -5_000, 5_000, 7_200_000, 86_400_000]);
    for (let leaps = 1, count = this.#prng.int(1, 4); leaps <= count; leaps++) {
      set(leaps * leapMs);
      await this.#work(checkMs);
    }
    set(0);
  }

  /** The cluster is lost, and one that is restored from the store takes its place. */
  async #restoreAndGoOn() {
    const own = this.#own;
    await own.site.settle();
    const { last } = own.site.status;
    own.site.destroy();
    const restored = await this.#store.restore({}, last ?? this.#lastFileOf(own));
    ok(own.hasHad(restored), `1: a restore of ${last} gives a state that the cluster never had`);
    const site = await own.site.restoredFrom(this.#prng.u32(), restored);
    const revision = restored.backup.revision + 2 ** 32;
    const states = new Map([...own.states, [revision, own.states.get(restored.backup.revision)]]);
    this.#own = new Cluster(site, `restored ${this.#store.nowMs}`, states);
    this.#isAlone = false;
    await site.settle();
  }

  async #outage() {
    const { site } = this.#own;
    await site.settle();
    await site.until(() => site.statuses.filter(({ saver }) => saver).length === 1, "one saver");
    const { gaps } = site.status;
    site.fault = this.#prng.pick([
      "away",
      "refused",
      "slow",
      "unconfirmed",
      "slow for backups",
      "refused for increments",
    ]);
    await this.#work(this.#prng.int(checkMs, 2 * everyMs));
    site.fault = undefined;
    await site.settle();
    ok(site.status.gaps === gaps || this.#harmed.size > 0, `an outage has made a gap: ${site.status.gap}`);
  }

  async #crash() {
    const { site } = this.#own;
    const machine = this.#prng.chance(1, 2) ? site.saver : this.#prng.pick(site.world.machines);
    machine?.crash();
    await this.#store.run(this.#prng.int(0, everyMs));
    if (machine) site.start(machine);
  }

  /** Returns the files of the newest chain, just after that has begun, so that no other one follows soon. */
  async #newChain() {
    const { site } = this.#own;
    const count = site.count("made the backup");
    await site.until(() => site.count("made the backup") > count, "a new chain");
    const stem = stemOf(site.lines.findLast((line) => line.includes("made the backup")).split(" ")[3]);
    await this.#work(300, [this.#own]);
    await site.settle();
    this.#harmed.add(stem);
    return this.#store.names.filter((name) => stemOf(name) === stem);
  }

  async #loseFile() {
    const [{ site }, names, prng] = [this.#own, await this.#newChain(), this.#prng];
    const [{ gaps }, path] = [site.status, this.#store.pathOf(prng.pick(names))];
    const harm = prng.pick(["removed", "cut", "emptied"]);
    if (harm === "cut") truncateSync(path, prng.int(0, statSync(path).size - 1));
    else
      for (const each of harm === "removed" ? [path] : names.map((name) => this.#store.pathOf(name)))
        rmSync(each);
    await this.#store.run(minuteMs);
    ok(site.status.gaps > gaps, `2: a minute after ${path} was ${harm}, the status does not say so`);
  }

  async #changeByte() {
    const [{ site }, names] = [this.#own, await this.#newChain()];
    const name = this.#prng.pick(names.filter((each) => !isFull(each)));
    const bytes = readFileSync(this.#store.pathOf(name));
    // The first lines of an encrypted file tell its key, and the rest is its content.
    const at = this.#prng.int(bytes.length >> 1, bytes.length - 1);
    writeFileSync(this.#store.pathOf(name), bytes.with(at, bytes[at] ^ 4));
    Object.assign(site.settings, { testEveryMs: 1 });
    const isNamed = () => site.lines.some((line) => line.includes(name) && /corrupt|test failed/.test(line));
    await site.until(isNamed, `2: the restore test names ${name}`, 2 * minuteMs);
    Object.assign(site.settings, { testEveryMs: 4 * everyMs });
  }

  #lastFileOf({ site }) {
    return [...this.#files].findLast(([name, { writer }]) => writer === site && !isFull(name))[0];
  }

  /** Invariant 2. */
  #checkSaved({ site }) {
    const claimed = Math.max(...site.statuses.map((status) => status?.savedRevision ?? 0));
    const revisions = [...this.#files]
      .filter(([name, { writer }]) => writer === site || site.cluster?.inherited.has(name))
      .map(([name]) => Number([...name.matchAll(/-r(\d+)/g)].at(-1)[1]));
    ok(
      claimed <= Math.max(0, ...revisions),
      `2: revision ${claimed} is called saved, and is not in the store`,
    );
  }

  /** Invariant 3. Returns the violation. */
  #judgeRemoval(remover, name) {
    // Nothing tells whose an unfinished file is. If its job still runs, that fails and is repeated.
    if (name.includes(".unverified")) return undefined;
    const isOwn = (each) => this.#files.get(each)?.writer === remover || remover.cluster?.inherited.has(each);
    if (!isOwn(name)) return `3: a cluster has removed ${name}, which another one has written`;
    if (!isFull(name)) return undefined;
    this.counts.removals++;
    this.#rotated.add(stemOf(name));
    const { atMs } = this.#files.get(name);
    const newer = [...this.#files].filter(
      ([each, file]) => isFull(each) && isOwn(each) && file.atMs >= atMs && !this.#rotated.has(stemOf(each)),
    );
    const ageMs = this.#store.nowMs - Math.min(...newer.map(([each]) => this.#store.readyAtMs.get(each)));
    if (ageMs >= (this.#keep - 1) * everyMs - snapshotMsMax) return undefined;
    return `3: the window has shrunk to ${ageMs} ms by the removal of ${name}`;
  }

  /** Invariant 1. The meant cluster has just saved all that it has. */
  async #checkRestores() {
    const [own, prng] = [this.#own, this.#prng];
    const recent = [...own.states.keys()].slice(-12);
    const timeMs = own.site.world.clock.wallMs() - prng.int(0, 2 * everyMs);
    for (const point of [{}, { revision: prng.pick(recent) }, { timeMs }]) {
      const isLatest = Object.keys(point).length === 0;
      const outcome = await this.#tryRestore(point);
      if (typeof outcome !== "string") {
        ok(
          own.hasHad(outcome),
          `1: a restore to ${JSON.stringify(point)} gives a state that the meant cluster never had`,
        );
        ok(!isLatest || outcome.backup.revision === own.revision, "1: the latest state is not the last one");
      } else if (isLatest) {
        ok(!this.#isAlone && outcome.includes("name a file"), `the latest state is refused: ${outcome}`);
        ok(await this.#leadsToOwn(outcome), `no answer leads to the meant cluster: ${outcome}`);
      }
    }
  }

  async #leadsToOwn(question, depth = 0) {
    this.counts.questions++;
    for (const name of question.match(/kvraft-[^/\s]*\.kvraft(-log)?(?=,)/g).reverse()) {
      const outcome = await this.#tryRestore({}, name);
      if (typeof outcome !== "string") {
        if (this.#own.hasHad(outcome) && outcome.backup.revision === this.#own.revision) return true;
      } else if (depth === 0 && outcome.includes("name a file") && (await this.#leadsToOwn(outcome, 1)))
        return true;
    }
    return false;
  }

  #tryRestore(point, name = undefined) {
    this.counts.restores++;
    return this.#store.restore(point, name).catch((error) => {
      if (!(error instanceof KvraftError)) throw error;
      return error.message;
    });
  }
}

let keys;

/** Rejects with a message that begins with the number of the invariant that was broken. Returns what has happened. */
export async function runWorld(seed) {
  if (keys === undefined) {
    const path = `${temporaryDirectory()}/key`;
    writeFileSync(path, (await newKeyFile()).text);
    keys = await readKeyFile(path);
  }
  const run = new Run(seed, seed % 4 === 0 ? keys : noKeys);
  return run.run().catch((error) => {
    if (process.env["TRACE"]) console.log(run.trace);
    throw error;
  });
}
