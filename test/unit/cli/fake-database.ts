import { rangeOf } from "../../../src/client/arguments/given-range.ts";
import type { ScanOptions, VersionsOptions } from "../../../src/client/kv-client.ts";
import { failureOf, KVError } from "../../../src/client/kv-error.ts";
import { KeyVersion, ScannedRecord } from "../../../src/client/reads/scanned-record.ts";
import type { SendChange } from "../../../src/client/writes/change.ts";
import { TransactionExecution } from "../../../src/kv/commands/transaction.ts";
import { emptyState, type State } from "../../../src/kv/state.ts";
import { type Bytes, compareBytes, emptyBytes, toHex } from "../../../src/lib/bytes.ts";
import { ByteReader } from "../../../src/lib/codec.ts";
import type { TransactionCommand } from "../../../src/wire/commands/transaction.ts";
import type { TxnOperation } from "../../../src/wire/transaction/transaction.ts";
import { MapStore } from "../../support/state/map-store.ts";

/** The keys and values of a fake cluster. Transactions run with the code of a real server. All old states are kept. */
export class FakeDatabase {
  /** The records after each revision, by their keys in hexadecimal digits. */
  readonly #states: ReadonlyMap<string, ScannedRecord>[] = [new Map()];
  readonly #state: State = {
    ...emptyState(new MapStore(), 2),
    ...{ level: 2, revision: 0 },
  };
  /** The oldest revision that can be read. */
  oldestRevision = 0;

  get records(): ReadonlyMap<string, ScannedRecord> {
    return this.#states.at(-1)!;
  }

  get revision(): number {
    return this.#state.revision;
  }

  /** Runs a transaction as the servers do. The client library makes its writes with this function. */
  readonly send: SendChange = async (name, change, read) => {
    if (change.type !== "transaction") throw new Error("the library sends only transactions here");
    const records = new Map(this.records);
    const store = this.#state.store;
    const execution = new TransactionExecution(this.#state, change as unknown as TransactionCommand);
    while (!execution.step());
    const steps = execution.finish((stored, value) => {
      const key = stored.slice(1);
      const record = store.getRecord(stored);
      if (value === undefined || record === undefined) records.delete(toHex(key));
      else {
        const { created, modified, count } = record;
        records.set(toHex(key), new ScannedRecord(key, record.value, created, modified, count));
      }
    });
    let step = steps.next();
    while (!step.done) step = steps.next();
    const { status, revision, payload } = step.value;
    if (revision === this.#states.length) this.#states.push(records);
    if (status !== "OK") throw failureOf(name, status as "ErrTooMuch");
    return read(new ByteReader(payload), { term: 1, revision });
  };

  async run(...ifTrue: TxnOperation[]): Promise<number> {
    const transaction = { continuesAfterFailure: false, comparisons: [], ifTrue, ifFalse: [] };
    return this.send(
      "write",
      { type: "transaction", transaction, bytes: 0 },
      (_, { revision }) => revision,
      {},
    );
  }

  /** Returns the records after this revision. Refuses revisions as the servers do. */
  at(revision = this.#state.revision): ReadonlyMap<string, ScannedRecord> {
    if (revision < this.oldestRevision)
      throw new KVError("refused", "ErrCompacted", `revision ${revision} is gone`, this.oldestRevision);
    if (revision > this.#state.revision)
      throw new KVError("refused", "ErrFutureRevision", `there is no revision ${revision} yet`);
    return this.#states[revision]!;
  }

  async *scan(options: ScanOptions = {}): AsyncGenerator<ScannedRecord> {
    const { start, end } = rangeOf(options);
    const found = [...this.at(options.revision).values()]
      .filter(({ key }) => compareBytes(key, start) >= 0 && (end === undefined || compareBytes(key, end) < 0))
      .sort((a, b) => compareBytes(a.key, b.key) * (options.reverse ? -1 : 1));
    yield* found.slice(0, options.limit);
  }

  async *versions(
    key: Bytes,
    { limit = Infinity, revision }: VersionsOptions = {},
  ): AsyncGenerator<KeyVersion> {
    this.at(revision);
    let left = limit;
    for (let at = revision ?? this.#state.revision; at > this.oldestRevision && left > 0; at--) {
      const [before, after] = [at - 1, at].map((each) => this.#states[each]!.get(toHex(key)));
      if (before === after) continue;
      left--;
      yield after === undefined
        ? new KeyVersion(new Uint8Array(0), at, true, emptyBytes, 0, 0)
        : new KeyVersion(new Uint8Array(0), at, false, after.value, after.created, after.count);
    }
  }
}
