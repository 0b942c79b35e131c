import {
  compare,
  type KVClient,
  KVError,
  operations,
  type ScanOptions,
} from "../../../src/client/kv-client.ts";
import type { ReadyTransaction } from "../../../src/client/writes/transaction-builder.ts";
import type { Prng } from "../../../src/env/prng.ts";
import type { DatabaseOperation } from "./database-operation.ts";
import { modelOf } from "./model-of.ts";
import { rowOf, toldOf } from "./told.ts";
import type { ModelAnswer, ModelOperation, ModelTransaction } from "./transaction-model.ts";

export interface WorkloadOptions {
  readonly client: KVClient;
  readonly name: string;
  readonly prng: Prng;
  /** Returns the time, on a clock that all clients of the history share. Each call returns a later time. */
  readonly now: () => number;
  /** All keys of the workload begin with this text. */
  readonly prefix: string;
  /** Returns the highest revision up to which the program may compact. Default: no limit. */
  readonly compactMax?: () => number;
}

/** What the client was told by one call. */
type Told = Pick<DatabaseOperation, "answer" | "revision" | "at">;

const accountCount = 6;
const slotCount = 4;
const claimCount = 40;

/**
 * A program that works on many keys. It moves money between accounts, counts, claims names that only one program may
 * have, and reads ranges at random revisions. The sum of all accounts is always 0. Each put has a value of its own.
 */
export class Workload {
  readonly #options: WorkloadOptions;
  readonly #client: KVClient;
  readonly #prng: Prng;
  #values = 0;
  /** The last revision that the program was told, and the last known revisions of accounts. */
  #revision = 1;
  readonly #modified = new Map<string, number>();

  constructor(options: WorkloadOptions) {
    this.#options = options;
    this.#client = options.client;
    this.#prng = options.prng;
  }

  /** Performs a random operation, and resolves with its record. */
  async run(): Promise<DatabaseOperation> {
    const prng = this.#prng;
    if (prng.chance(1, 25)) await this.#compact();
    const draw = prng.int(1, 100);
    if (draw <= 20) return this.#transfer();
    if (draw <= 30) return this.#transferUnchanged();
    if (draw <= 38) return this.#writeAndCompare();
    if (draw <= 46) return this.#increment();
    if (draw <= 54) return this.#claim();
    if (draw <= 60) return this.#replace();
    if (draw <= 64) return this.#clear();
    if (draw <= 70) return this.#getMany();
    return this.#scan();
  }

  /** Makes old revisions unreadable. This changes no key, so there is no record of it. */
  async #compact(): Promise<void> {
    const most = Math.min(this.#revision, this.#options.compactMax?.() ?? this.#revision);
    const revision = Math.max(1, most - this.#prng.int(0, 40));
    await this.#client.compact(revision).catch((error: unknown) => {
      if (!(error instanceof KVError)) throw error;
    });
  }

  #transfer(): Promise<DatabaseOperation> {
    const [from, to] = this.#accounts();
    return this.#transaction(this.#client.transaction().then(...this.#move(from, to)));
  }

  /** Moves money only if no other program has changed the accounts since this program has seen them. */
  #transferUnchanged(): Promise<DatabaseOperation> {
    const [from, to] = this.#accounts();
    const isUnchanged = (key: string) => compare.modifiedOf(key).is(this.#modified.get(key) ?? 0);
    return this.#transaction(
      this.#client
        .transaction()
        .if(isUnchanged(from), isUnchanged(to))
        .then(...this.#move(from, to))
        .else(operations.get(from), operations.range({ prefix: this.#key("bank/") })),
    );
  }

  /** The inner comparison must see the state before the whole transaction, and the read must see the new value. */
  #writeAndCompare(): Promise<DatabaseOperation> {
    const [slot, value] = [this.#slot(), this.#value()];
    const inner = this.#client
      .transaction()
      .if(compare.valueOf(slot).is(value))
      .then(operations.add(this.#key("count/wrong")))
      .else(operations.get(slot), operations.delete(this.#slot()));
    return this.#transaction(
      this.#client.transaction().then(operations.put(slot, value), operations.transaction(inner)),
    );
  }

  #increment(): Promise<DatabaseOperation> {
    const key = this.#key(`count/${this.#prng.int(1, 2)}`);
    return this.#record(only({ type: "add", key, by: 1 }), async () => {
      const sum = Number(await this.#client.increment(key));
      return { answer: { results: [{ sum }] } };
    });
  }

  #claim(): Promise<DatabaseOperation> {
    const [key, value] = [this.#key(`claim/${this.#prng.int(1, claimCount)}`), this.#value()];
    const comparisons = [{ subject: "created", relation: "equal", keys: key, operand: 0 }] as const;
    const transaction = { comparisons, ifTrue: [{ type: "put", key, value } as const], ifFalse: [] };
    return this.#record(transaction, async () => ({
      answer: { isTrue: await this.#client.putIfAbsent(key, value) },
    }));
  }

  /** Puts a slot and deletes another one at once. */
  #replace(): Promise<DatabaseOperation> {
    const [key, old, value] = [this.#slot(), this.#slot(), this.#value()];
    const changes = [
      { type: "put", key, value },
      { type: "delete", key: old },
    ] as const;
    return this.#record({ comparisons: [], ifTrue: changes, ifFalse: [] }, async () => ({
      revision: await this.#client.batch(changes),
    }));
  }

  #clear(): Promise<DatabaseOperation> {
    const start = this.#slot();
    const end = this.#key("slot/3");
    return this.#record(only({ type: "delete-range", span: { start, end } }), async () => ({
      answer: { results: [{ count: await this.#client.deleteRange({ start, end }) }] },
    }));
  }

  #getMany(): Promise<DatabaseOperation> {
    const keys = [...this.#accounts(), this.#slot()];
    const ifTrue = keys.map((key) => ({ type: "get", key }) as const);
    const revision = this.#earlier();
    return this.#record(
      { comparisons: [], ifTrue, ifFalse: [] },
      async () => {
        const records = await this.#client.getMany(keys, revision === undefined ? {} : { revision });
        return { answer: { results: toldOf(ifTrue, records) } };
      },
      revision,
    );
  }

  #scan(): Promise<DatabaseOperation> {
    const prng = this.#prng;
    const prefix = this.#key(prng.pick(["bank/", "bank/", "slot/", "claim/", ""]));
    const span = { start: prefix, end: `${prefix}~` };
    const revision = this.#earlier();
    const [reverse, keysOnly, limit] = [prng.chance(1, 3), prng.chance(1, 6), prng.pick([0, 0, 0, 3])];
    const options: ScanOptions = {
      ...{ ...span, reverse, keysOnly },
      ...(limit > 0 && { limit }),
      ...(revision !== undefined && { revision }),
    };
    const reads = keysOnly ? "keys" : "records";
    return this.#record(
      only({ type: "range", span, reads, limit, isReverse: reverse }),
      async () => {
        const scan = this.#client.scan(options);
        const records = await Array.fromAsync(scan);
        if (!keysOnly) for (const { keyText, modified } of records) this.#modified.set(keyText, modified);
        const answer: ModelAnswer = { results: [{ rows: records.map((record) => rowOf(record, keysOnly)) }] };
        return { answer, ...(revision === undefined && { revision: scan.revision! }) };
      },
      revision,
    );
  }

  #transaction(
    ready: ReadyTransaction<{
      readonly isTrue: boolean;
      readonly revision: number;
      readonly results: readonly unknown[];
    }>,
  ): Promise<DatabaseOperation> {
    const transaction = modelOf(ready.asked);
    return this.#record(transaction, async () => {
      const { isTrue, revision, results } = await ready.run();
      const operated = isTrue ? transaction.ifTrue : transaction.ifFalse;
      return { revision, answer: { isTrue, results: toldOf(operated, results) } };
    });
  }

  /** Makes a call and records it. `at` is the revision that the call reads, if it does not read the present state. */
  async #record(
    transaction: ModelTransaction,
    call: () => Promise<Told>,
    at?: number,
  ): Promise<DatabaseOperation> {
    const { name, now } = this.#options;
    const asked = { client: name, transaction, ...(at !== undefined && { at }), start: now() };
    try {
      const told = await call();
      this.#revision = Math.max(this.#revision, told.revision ?? 0);
      return { ...asked, ...told, end: now(), outcome: "ok" };
    } catch (error) {
      if (!(error instanceof KVError)) throw error;
      return { ...asked, ...failureOf(error), end: now() };
    }
  }

  /** Returns an earlier revision to read, or undefined for the present state. Sometimes there is no such revision yet. */
  #earlier(): number | undefined {
    const prng = this.#prng;
    if (prng.chance(1, 2)) return undefined;
    if (prng.chance(1, 20)) return this.#revision + prng.int(1, 100);
    return Math.max(1, this.#revision - prng.int(0, prng.pick([3, 30, 300])));
  }

  #move(from: string, to: string) {
    const amount = this.#prng.int(1, 9);
    const receipt = operations.put(this.#key(`receipt/${this.#options.name}`), this.#value());
    return [operations.add(from, -amount), operations.add(to, amount), receipt] as const;
  }

  #accounts(): [string, string] {
    const from = this.#prng.int(0, accountCount - 1);
    const to = (from + this.#prng.int(1, accountCount - 1)) % accountCount;
    return [this.#key(`bank/${from}`), this.#key(`bank/${to}`)];
  }

  #slot(): string {
    return this.#key(`slot/${this.#prng.int(1, slotCount)}`);
  }

  #value(): string {
    return `${this.#options.name}:${++this.#values}`;
  }

  #key(name: string): string {
    return `${this.#options.prefix}${name}`;
  }
}

function only(operation: ModelOperation): ModelTransaction {
  return { comparisons: [], ifTrue: [operation], ifFalse: [] };
}

function failureOf({
  outcome,
  code,
  oldestRevision,
}: KVError): Pick<DatabaseOperation, "outcome" | "refusal" | "oldestRevision"> {
  if (code === "ErrCompacted" || code === "ErrFutureRevision")
    return { outcome: "ok", refusal: code, ...(oldestRevision !== undefined && { oldestRevision }) };
  // The servers have forgotten the answer, so the client knows only that the write was done.
  if (code === "ErrResultGone") return { outcome: "ok" };
  if (outcome === "done") return { outcome: "ok", refusal: code };
  return { outcome: outcome === "unknown" ? "unknown" : "failed" };
}
