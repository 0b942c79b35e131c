import { expect, test } from "bun:test";
import type { Prng } from "../../../src/env/prng.ts";
import { plainResult, type Result } from "../../../src/kv/result.ts";
import { type SessionRecords, SessionTable } from "../../../src/kv/session-table.ts";
import { type Bytes, toHex } from "../../../src/lib/bytes.ts";
import type { SessionStamp } from "../../../src/wire/command-head.ts";
import { sessionLifeMs, sessionResultsMax } from "../../../src/wire/state-limits.ts";
import { eachSeed } from "../../support/seed.ts";

// Goal: each command is applied at most once, a duplicate gets the result of the original, and two replicas never differ.
// This holds while commands are repeated, reordered and delayed past the end of their session, and while replicas
// restart.
// Method: a simple model remembers every applied command and its result for ever.

/** The rules as a list that is searched, without the data structures of the table. */
class Model {
  /** All applied commands, by session (name and birth) and sequence number. */
  readonly results = new Map<string, Result>();
  readonly #sessions: { name: string; born: number; active: number; last: number; acknowledged: number }[] =
    [];
  #floor = 0;

  readonly #most: number;

  constructor(most: number) {
    this.#most = most;
  }

  apply(stamp: SessionStamp, clockMs: number, result: Result): Result | "ended" | "gap" {
    const key = `${stamp.name}/${stamp.bornMs}`;
    const isAlive = (one: { active: number }) => clockMs - one.active <= sessionLifeMs;
    const at = this.#sessions.findIndex((one) => one.name === stamp.name);
    const session = at < 0 || !isAlive(this.#sessions[at]!) ? undefined : this.#sessions[at];
    if (session !== undefined && session.born !== stamp.bornMs) return "ended";
    if (session === undefined) {
      if (stamp.bornMs <= this.#floor || clockMs - stamp.bornMs > sessionLifeMs) return "ended";
      if (stamp.sequence !== 1) return "gap";
      if (at >= 0) this.#sessions.splice(at, 1);
      this.#makeRoom(isAlive);
      this.#sessions.push({ name: stamp.name, born: stamp.bornMs, active: 0, last: 0, acknowledged: 0 });
      return this.#record(key, stamp, clockMs, result);
    }
    if (stamp.sequence <= session.acknowledged) return "ended";
    if (stamp.sequence <= session.last) return this.results.get(`${key}/${stamp.sequence}`)!;
    if (stamp.sequence > session.last + 1) return "gap";
    const kept = session.last - Math.max(session.acknowledged, stamp.acknowledged);
    return kept >= sessionResultsMax ? "gap" : this.#record(key, stamp, clockMs, result);
  }

  #makeRoom(isAlive: (one: { active: number }) => boolean): void {
    while (
      this.#sessions.length > 0 &&
      (this.#sessions.length >= this.#most || !isAlive(this.#sessions[0]!))
    ) {
      const quietest = this.#sessions.shift()!;
      if (isAlive(quietest)) this.#floor = Math.max(this.#floor, quietest.born);
    }
  }

  #record(key: string, stamp: SessionStamp, clockMs: number, result: Result): Result {
    const at = this.#sessions.findIndex((one) => one.name === stamp.name);
    const [session] = this.#sessions.splice(at, 1);
    const acknowledged = Math.max(session!.acknowledged, stamp.acknowledged);
    const active = Math.max(clockMs, stamp.bornMs);
    this.#sessions.push({ ...session!, last: stamp.sequence, acknowledged, active });
    const place = `${key}/${stamp.sequence}`;
    expect(this.results.has(place)).toBe(false);
    this.results.set(place, result);
    return result;
  }
}

/** A replica: a table, and the records that the table would find after a restart. */
class Replica {
  readonly most: number;
  table: SessionTable;
  readonly stored = new Map<string, Bytes>();
  reads = 0;
  readonly #heldBytesMax: number;
  readonly #records: SessionRecords = {
    read: (name) => {
      this.reads++;
      return this.stored.get(name)!;
    },
    write: ({ name, record }) =>
      record === undefined ? this.stored.delete(name) : this.stored.set(name, record),
  };

  constructor(most: number, heldBytesMax = Infinity) {
    this.most = most;
    this.#heldBytesMax = heldBytesMax;
    this.table = this.#newTable(0);
  }

  #newTable(floor: number): SessionTable {
    return new SessionTable(this.#records, floor, this.most, 1000, this.#heldBytesMax);
  }

  apply(stamp: SessionStamp, index: number, clockMs: number, result: Result): Result | "ended" | "gap" {
    const admission = this.table.admit(stamp, 0, clockMs);
    if (admission.kind === "duplicate") return admission.result;
    if (admission.kind === "refuse") return admission.status === "ErrSessionEnded" ? "ended" : "gap";
    this.table.record(stamp, 0, index, clockMs, result);
    return result;
  }

  save(): void {
    for (const change of this.table.takeChanges()) this.#records.write(change);
  }

  restart(): void {
    this.save();
    const floor = this.table.bornFloorMs;
    this.table = this.#newTable(floor);
    this.table.load([...this.stored].map(([name, record]) => ({ name, record })));
  }

  state(): string {
    this.save();
    const sessions = [...this.stored].sort().map(([name, record]) => `${name}:${toHex(record)}`);
    return `${this.table.bornFloorMs} ${sessions.join(" ")}`;
  }
}

/** A client that sends and repeats commands. Some results do not reach it. */
function drawStamp(prng: Prng, sent: SessionStamp[], clockMs: number): SessionStamp {
  if (sent.length > 0 && prng.chance(1, 3)) return prng.pick(sent);
  const before = sent.length > 0 && prng.chance(5, 6) ? prng.pick(sent.slice(-20)) : undefined;
  if (before === undefined) {
    const bornMs = Math.max(1, clockMs + prng.int(-1000, 1000) - (prng.chance(1, 10) ? sessionLifeMs : 0));
    return { name: `s${prng.int(1, 12)}`, sequence: 1, acknowledged: 0, bornMs };
  }
  const newest = sent.filter((one) => one.name === before.name && one.bornMs === before.bornMs).at(-1)!;
  const sequence = Math.max(1, newest.sequence + prng.pick([1, 1, 1, 1, 2, -1]));
  return { ...before, sequence, acknowledged: prng.int(0, sequence - 1) };
}

test("the table follows the rules, on replicas with and without restarts", () => {
  eachSeed(20, (prng) => {
    const most = prng.int(1, 6);
    const [model, steady, restarting] = [new Model(most), new Replica(most), new Replica(most)];
    const sent: SessionStamp[] = [];
    let clockMs = 10 * sessionLifeMs;
    for (let index = 1; index <= 600; index++) {
      clockMs += prng.chance(1, 40) ? prng.int(0, sessionLifeMs + 10) : prng.int(0, 500);
      const stamp = drawStamp(prng, sent, clockMs);
      sent.push(stamp);
      const result: Result = plainResult(prng.pick(["OK", "ErrNoKey"]), index);
      const wanted = model.apply(stamp, clockMs, result);
      expect(steady.apply(stamp, index, clockMs, result)).toEqual(wanted);
      expect(restarting.apply(stamp, index, clockMs, result)).toEqual(wanted);
      if (prng.chance(1, 10)) steady.save();
      if (prng.chance(1, 20)) restarting.restart();
      expect(steady.table.size).toBeLessThanOrEqual(most);
    }
    expect(restarting.state()).toBe(steady.state());
    expect(model.results.size).toBeGreaterThan(50);
  });
});

test("a table that restarts after each command evicts the same sessions as one that does not", () => {
  eachSeed(10, (prng) => {
    const [steady, restarted] = [new Replica(4), new Replica(4)];
    const clockMs = 10 * sessionLifeMs;
    for (let index = 1; index <= 40; index++) {
      const stamp = { name: `s${index}`, sequence: 1, acknowledged: 0, bornMs: clockMs + prng.int(0, 50) };
      const results = [steady, restarted].map((replica) =>
        replica.apply(stamp, index, clockMs, plainResult("OK", index)),
      );
      expect(results[1]).toEqual(results[0]!);
      restarted.restart();
    }
    expect(restarted.state()).toBe(steady.state());
  });
});

test("a table that keeps results only in the store answers and saves the same as one that has all in memory", () => {
  eachSeed(30, (prng) => {
    const most = prng.int(2, 12);
    const replicas = [new Replica(most), new Replica(most, prng.int(0, 600))] as const;
    const [whole, parking] = replicas;
    const sent: SessionStamp[] = [];
    let clockMs = 10 * sessionLifeMs;
    for (let index = 1; index <= 600; index++) {
      clockMs += prng.chance(1, 60) ? prng.int(0, sessionLifeMs + 10) : prng.int(0, 500);
      const stamp = drawStamp(prng, sent, clockMs);
      sent.push(stamp);
      const payload = new Uint8Array(prng.pick([0, 1, 200, 2000])).fill(index);
      const result: Result = { status: prng.pick(["OK", "ErrNoKey"]), revision: index, payload };
      const [wanted, found] = replicas.map((replica) => replica.apply(stamp, index, clockMs, result));
      expect(found).toEqual(wanted!);
      if (prng.chance(1, 50)) for (const { table } of replicas) table.dropPayloadsOf(new Set([0]));
      if (prng.chance(1, 30)) expect(parking.state()).toBe(whole.state());
      if (prng.chance(1, 40)) parking.restart();
    }
    expect(parking.state()).toBe(whole.state());
    expect([whole.reads, parking.reads > 0]).toEqual([0, true]);
  });
});
