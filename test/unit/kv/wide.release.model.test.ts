import { expect, test } from "bun:test";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader } from "../../../src/lib/codec.ts";
import { wideLevel } from "../../../src/wire/feature-level.ts";
import { decodeTransactionResult } from "../../../src/wire/transaction/transaction-result.ts";
import { eachSeed } from "../../support/seed.ts";
import {
  bytesOf,
  grant,
  head,
  leaseId,
  put,
  TimedReplica,
  transactionOf,
} from "../../support/state/timed-replica.ts";
import { randomTransaction, randomWideOperation } from "./random-transaction.ts";
import { TransactionModel } from "./transaction-model.ts";

// Goal: queries, clears and revocations of many keys give what a simple model gives, among all other operations.

const names = Array.from({ length: 300 }, (_, at) => `k${100 + at}`);

test("transactions with queries and clears behave like a simple model", () => {
  eachSeed(10, (prng) => {
    const [model, replica] = [new TransactionModel(), new TimedReplica(wideLevel)];
    replica.isCold = true;
    Object.assign(model, { clockMs: replica.nowMs, wallMs: replica.wallMs });
    const drawn = {
      // Few keys, so that operations meet, and far enough into the range to be part of a clearance.
      key: () => toUtf8(names[prng.int(0, 5) * 55]),
      value: () => toUtf8(`${prng.int(0, 9)}`),
      number: () => prng.int(0, model.revision + 1),
      timed: { lease: () => leaseId(prng.int(1, 2)), ttlMs: () => 1e9, atMs: () => prng.pick([1, 2e12]) },
    };
    const run = (transaction) => {
      const [before, revisionBefore] = [model.records, model.revision];
      const wanted = model.run(transaction);
      const { status, payload, revision } = replica.propose(
        bytesOf({ type: "transaction", ...head, transaction }),
      );
      expect(
        status === "OK" ? decodeTransactionResult(new ByteReader(payload), transaction) : status,
      ).toEqual(wanted);
      expect(revision).toBe(model.revision);
      const changed = names.filter((name) => before.get(name) !== model.records.get(name));
      expect(replica.eventsAfter(revisionBefore).toSorted()).toEqual(
        changed.map((name) => `${model.records.has(name) ? "put" : "delete"} ${name}`).toSorted(),
      );
      expect(names.map((name) => replica.machine.getRecord(toUtf8(name)))).toEqual(
        names.map((name) => model.records.get(name)),
      );
      for (const id of [leaseId(1), leaseId(2)])
        expect([...replica.machine.leases.keysOf(id)].map(fromUtf8)).toEqual(
          names.filter((name) => model.records.get(name)?.lease === id),
        );
    };
    for (let step = 0; step < 60; step++) {
      if (model.records.size < 200) {
        const puts = names.map((name) =>
          put(name, { value: drawn.value(), lease: leaseId(prng.chance(3, 4) ? 1 : 2) }),
        );
        run({
          ...transactionOf([grant(leaseId(1), 1e9), grant(leaseId(2), 1e9), ...puts]),
          continuesAfterFailure: true,
        });
      }
      const some = () => randomTransaction(prng, drawn, 2).ifTrue;
      const mixed = () => [
        ...some(),
        randomWideOperation(prng, drawn),
        ...some(),
        randomWideOperation(prng, drawn),
        ...some(),
      ];
      const inner = { type: "transaction", transaction: transactionOf(mixed()) };
      run({ ...transactionOf([...mixed(), inner, ...some()]), continuesAfterFailure: prng.chance(4, 5) });
      if (prng.chance(1, 10)) replica.flush();
    }
    const { hash } = replica.machine;
    replica.restart(replica.log);
    expect(replica.machine.hash).toBe(hash);
  });
}, 600_000);
