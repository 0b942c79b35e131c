import { expect, test } from "bun:test";
import type { Prng } from "../../../src/env/prng.ts";
import { attachedBytesOf } from "../../../src/kv/lease/lease-table.ts";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader } from "../../../src/lib/codec.ts";
import { decodeTransactionResult } from "../../../src/wire/transaction/transaction-result.ts";
import { eachSeed } from "../../support/seed.ts";
import { Replica } from "../../support/state/replica.ts";
import { bytesOf, head, leaseId, TimedReplica } from "../../support/state/timed-replica.ts";
import { type Drawn, fewKeys, randomTransaction } from "./random-transaction.ts";
import { TransactionModel } from "./transaction-model.ts";

// Goal: leases and times to live behave like a model that has no index and no table of keys. Nothing ends early, everything
// ends, and no row stays behind. Restarts, merges and state transfers change nothing.
// Method: random commands on eight keys and five leases, while lease time runs and wall time jumps in both directions.

const ids = [0x01, 0xa1, 0xa2, 0xff, 0x100].map(leaseId);

class Walk {
  readonly model = new TransactionModel();
  readonly replica = Object.assign(new TimedReplica(), { isCold: true });
  readonly #prng: Prng;
  readonly #drawn: Drawn;
  readonly #seen: Set<string>;

  constructor(prng: Prng, seen: Set<string>) {
    this.#prng = prng;
    this.#seen = seen;
    const timed = {
      lease: () => prng.pick(ids),
      ttlMs: () => prng.pick([10, 40, 100, 300, 1_000]),
      atMs: () => this.replica.wallMs + 10 * prng.int(-2, 30),
    };
    this.#drawn = { ...fewKeys(prng, () => this.model.revision), timed };
  }

  step(): void {
    const { model, replica } = this;
    const prng = this.#prng;
    replica.nowMs += prng.pick([0, 0, 1, 9, 10, 30]);
    if (prng.chance(1, 30)) replica.setWall(replica.wallMs + prng.int(-300, 300));
    [model.clockMs, model.wallMs] = [replica.nowMs, replica.wallMs];
    const [dice, key, id] = [prng.int(1, 12), this.#drawn.key(), prng.pick(ids)];
    if (dice === 1) {
      replica.propose(bytesOf({ type: "put", ...head, key, value: key }));
      model.put(fromUtf8(key), key);
    } else if (dice === 2) {
      replica.propose(bytesOf({ type: "delete", ...head, key }));
      model.delete(fromUtf8(key));
    } else if (dice === 3) {
      const ttlMs = model.leases.get(id)?.ttlMs ?? 0;
      if (ttlMs > 0) model.leases.set(id, { ttlMs, deadlineMs: model.clockMs + ttlMs });
      expect(replica.renew(id, leaseId(7))).toEqual([ttlMs, 0]);
    } else if (dice < 8) this.expire(prng.pick([1, 2, 100]));
    else {
      const transaction = randomTransaction(prng, this.#drawn, 3);
      const { status, payload } = replica.propose(bytesOf({ type: "transaction", ...head, transaction }));
      const found = status === "OK" ? decodeTransactionResult(new ByteReader(payload), transaction) : status;
      expect(found).toEqual(model.run(transaction) as typeof found);
      this.#seen.add(status);
    }
  }

  /** A command may leave due work. The model follows it if all that has ended was due. */
  expire(count: number): boolean {
    const { model, replica } = this;
    const { events, hasMore } = replica.expire(count);
    for (const [id, { deadlineMs }] of model.leases)
      if (deadlineMs <= replica.nowMs && (!hasMore || replica.machine.leases.get(id) === undefined))
        model.leases.delete(id);
    const wanted: string[] = [];
    for (const [name, { lease, expires = Infinity }] of model.records) {
      const isOver = expires <= replica.wallMs && (!hasMore || events.includes(`expired ${name}`));
      if (!isOver && (lease === undefined || model.leases.has(lease))) continue;
      this.#seen.add(isOver ? "a key expires" : "a key ends with its lease");
      model.records.delete(name);
      wanted.push(`expired ${name}`);
    }
    if (wanted.length > 0) model.revision++;
    expect(events.sort()).toEqual(wanted.sort());
    return hasMore;
  }

  check(): void {
    const { model, replica } = this;
    expect(replica.machine.revision).toBe(model.revision);
    for (let at = 0; at < 8; at++)
      expect(replica.machine.getRecord(toUtf8(`key${at}`))).toEqual(model.records.get(`key${at}`));
    const wanted = ids.flatMap((id) => {
      const keys = [...model.records.keys()].filter((name) => model.records.get(name)!.lease === id).sort();
      expect(replica.keysOf(id)).toEqual(keys);
      expect(replica.machine.leases.get(id)?.keyBytes ?? 0).toBe(
        keys.length * attachedBytesOf(toUtf8("key0")),
      );
      const lease = model.leases.get(id);
      if (lease === undefined) return [];
      return {
        id,
        ttlMs: lease.ttlMs,
        remainingMs: Math.max(0, lease.deadlineMs - replica.nowMs),
        keyCount: keys.length,
      };
    });
    expect(replica.list()).toEqual(wanted);
  }
}

test("leases and times to live behave like a simple model, also after restarts and state transfers", () => {
  const seen = new Set<string>();
  eachSeed(6, (prng) => {
    const walk = new Walk(prng, seen);
    const { replica } = walk;
    const other = new Replica();
    for (let step = 0; step < 500; step++) {
      walk.step();
      walk.check();
      if (prng.chance(1, 60)) {
        replica.flush();
        other.takeStateOf(replica);
      }
      for (const command of replica.log.slice(other.applied)) other.apply(command);
      if (prng.chance(1, 30)) other.flush();
      if (prng.chance(1, 60)) prng.pick([replica, other]).restart(replica.log);
      expect(other.machine.hash).toBe(replica.machine.hash);
      expect(other.machine.firstExpiryMs).toBe(replica.machine.firstExpiryMs);
    }
    replica.nowMs += 100_000;
    while (walk.expire(1));
    walk.check();
    expect(["a", "l", "t"].map((prefix) => replica.rows(prefix))).toEqual([0, 0, 0]);
    for (const each of [replica, other]) each.db.close();
  });
  expect([...seen]).toContainValues([
    "ErrNoLease",
    "ErrLeaseExists",
    "a key expires",
    "a key ends with its lease",
  ]);
});
