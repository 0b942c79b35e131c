import { expect, test } from "bun:test";
import type { Prng } from "../../../src/env/prng.ts";
import type { Result } from "../../../src/kv/result.ts";
import { type Bytes, fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import { encodeCommand } from "../../../src/wire/command.ts";
import { nobody, type SessionStamp } from "../../../src/wire/command-head.ts";
import { rangeOfPrefix } from "../../../src/wire/key-range.ts";
import type { LogCommand } from "../../../src/wire/log-command.ts";
import { decodeCounterFailure } from "../../../src/wire/transaction/counter-failure.ts";
import type { Transaction } from "../../../src/wire/transaction/transaction.ts";
import { decodeTransactionResult } from "../../../src/wire/transaction/transaction-result.ts";
import { eachSeed } from "../../support/seed.ts";
import { Replica } from "../../support/state/replica.ts";
import { fewKeys, randomTransaction } from "./random-transaction.ts";
import { TransactionModel } from "./transaction-model.ts";

// Goal: results, records and revisions of transactions are those of a simple model, also for nested transactions. A
// replica that restarts, or installs the state of another one, behaves like a replica that does not.
// Method: random transactions, puts and deletes on eight keys, on the model and on two replicas with the real store.

const t0 = 1_000_000;

function encoded(command: LogCommand): Bytes {
  const writer = new ByteWriter();
  encodeCommand(writer, command);
  return writer.take();
}

/** Returns the next command of a session, or the last one again. */
function drawSession(prng: Prng, last: SessionStamp | undefined): SessionStamp {
  if (last === undefined) return { name: "s", sequence: 1, acknowledged: 0, bornMs: t0 };
  return { ...last, sequence: last.sequence + 1, acknowledged: prng.int(last.acknowledged, last.sequence) };
}

function checkResult(model: TransactionModel, transaction: Transaction, result: Result): void {
  const wanted = model.run(transaction);
  expect(result.revision).toBe(model.revision);
  if (typeof wanted === "string") {
    expect(result.status).toBe(wanted);
    // From level 10 on, a failure at a number says where it was.
    const { part } = decodeCounterFailure(result.payload, transaction) ?? {};
    if (part === undefined) expect(result.payload).toHaveLength(0);
    else expect(part.type ?? part.subject).toMatch(/^(add|number)$/);
    return;
  }
  expect(result.status).toBe("OK");
  const reader = new ByteReader(result.payload);
  expect(decodeTransactionResult(reader, transaction)).toEqual(wanted);
  reader.end();
}

function checkRecords(model: TransactionModel, replica: Replica): void {
  for (let at = 0; at < 8; at++) {
    const record = replica.machine.getRecord(toUtf8(`key${at}`));
    expect(record).toEqual(model.records.get(`key${at}`));
  }
}

/** Two transactions that leave a long row of deleted keys behind one of the eight keys. */
function makeDeletedRow(prng: Prng): Transaction[] {
  const prefix = toUtf8(`key${prng.int(0, 7)}/`);
  const puts = Array.from({ length: prng.int(10, 40) }, (_, at) => {
    const key = toUtf8(`${fromUtf8(prefix)}${100 + at}`);
    return { type: "put", key, value: prefix, returnsPrevious: false } as const;
  });
  const clear = { type: "delete-range", range: rangeOfPrefix(prefix), returnsPrevious: false } as const;
  const plain = { continuesAfterFailure: false, comparisons: [], ifFalse: [] };
  return [
    { ...plain, ifTrue: puts },
    { ...plain, ifTrue: [clear] },
  ];
}

test("random transactions behave like a simple model, also after restarts and state transfers", () => {
  const statuses = new Map<string, number>();
  eachSeed(12, (prng) => {
    const model = new TransactionModel();
    const [steady, restarting] = [new Replica(), new Replica()];
    restarting.isCold = true;
    const drawn = fewKeys(prng, () => model.revision);
    const log: Bytes[] = [];
    let session: SessionStamp | undefined;
    for (let step = 0; step < 250; step++) {
      if (step % 40 === 0)
        for (const transaction of makeDeletedRow(prng)) {
          log.push(encoded({ type: "transaction", ...nobody, timeMs: t0, session: undefined, transaction }));
          checkResult(model, transaction, steady.apply(log.at(-1)!));
          restarting.apply(log.at(-1)!);
        }
      const inSession = prng.chance(1, 2);
      if (inSession) session = drawSession(prng, session);
      const head = { ...nobody, timeMs: t0 + step, session: inSession ? session : undefined };
      const dice = prng.int(1, 5);
      const [key, value] = [drawn.key(), drawn.value()];
      const transaction = randomTransaction(prng, drawn, 3);
      const data =
        dice === 1
          ? encoded({ type: "put", ...head, key, value })
          : dice === 2
            ? encoded({ type: "delete", ...head, key })
            : encoded({ type: "transaction", ...head, transaction });
      log.push(data);
      const result = steady.apply(data);
      expect(restarting.apply(data)).toEqual(result);
      if (dice === 1) model.put(fromUtf8(key), value);
      else if (dice === 2) expect(result.status).toBe(model.delete(fromUtf8(key)) ? "OK" : "ErrNoKey");
      else checkResult(model, transaction, result);
      statuses.set(result.status, (statuses.get(result.status) ?? 0) + 1);
      checkRecords(model, steady);
      expect(restarting.machine.hash).toBe(steady.machine.hash);
      if (prng.chance(1, 30)) steady.flush();
      if (prng.chance(1, 20)) restarting.flush();
      if (prng.chance(1, 40)) restarting.restart(log);
      if (inSession && prng.chance(1, 4)) {
        // A retry changes nothing. It gets the original result, or hears that the payload is gone.
        log.push(data);
        const again = steady.apply(data);
        expect(restarting.apply(data)).toEqual(again);
        expect(again).toEqual(
          result.payload.length <= 1024
            ? result
            : { status: "ErrResultGone", revision: result.revision, payload: new Uint8Array(0) },
        );
      }
    }
    restarting.flush();
    restarting.restart(log);
    checkRecords(model, restarting);
    // A replica that has applied nothing installs the whole state.
    steady.flush();
    const late = new Replica();
    late.takeStateOf(steady);
    checkRecords(model, late);
    const last = encoded({ type: "delete", ...nobody, timeMs: 0, session, key: toUtf8("key0") });
    expect(late.apply(last)).toEqual(steady.apply(last));
    expect(late.machine.hash).toBe(steady.machine.hash);
    for (const replica of [steady, restarting, late]) replica.db.close();
  });
  for (const status of ["OK", "ErrNoKey", "ErrNotNumber", "ErrOverflow", "ErrOutOfBounds"])
    expect(statuses.get(status) ?? 0).toBeGreaterThan(10);
});
