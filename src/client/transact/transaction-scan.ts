import type { ScannedRecord } from "../reads/scanned-record.ts";
import type { MergingCursorOptions } from "./merging-cursor.ts";
import type { TransactAttempt } from "./transact-attempt.ts";

/**
 * The result of `tx.scan()`. Read it with `for await`. A loop sees the writes that the transaction has made before the loop
 * began. If the loop ends early, changes in the rest of the range cause no conflict.
 */
export class TransactionScan<Row> implements AsyncIterable<Row> {
  readonly #attempt: TransactAttempt;
  readonly #options: MergingCursorOptions;
  readonly #rowOf: (record: ScannedRecord) => Row;

  /** @internal */
  constructor(
    attempt: TransactAttempt,
    options: MergingCursorOptions,
    rowOf: (record: ScannedRecord) => Row,
  ) {
    this.#attempt = attempt;
    this.#options = options;
    this.#rowOf = rowOf;
  }

  /** The revision that the transaction reads. It is undefined until the transaction's first read is answered. */
  get revision(): number | undefined {
    return this.#attempt.revision || undefined;
  }

  /** @internal */
  static map<From, To>(scan: TransactionScan<From>, change: (row: From) => To): TransactionScan<To> {
    return new TransactionScan(scan.#attempt, scan.#options, (record) => change(scan.#rowOf(record)));
  }

  /** Reads all rows into memory. */
  toArray(): Promise<Row[]> {
    return this.#attempt.read("scan", async () => {
      const [cursor, rows] = [this.#attempt.cursor(this.#options), [] as Row[]];
      for (let next = cursor.next(); next !== "end"; next = cursor.next())
        if (next === "load") await cursor.load();
        else rows.push(this.#rowOf(next));
      return rows;
    });
  }

  [Symbol.asyncIterator](): AsyncIterator<Row, undefined> {
    this.#attempt.checkOpen("scan");
    const cursor = this.#attempt.cursor(this.#options);
    const nextRow = async (): Promise<IteratorResult<Row, undefined>> => {
      let next = cursor.next();
      for (; next === "load"; next = cursor.next()) await cursor.load();
      return next === "end" ? { done: true, value: undefined } : { done: false, value: this.#rowOf(next) };
    };
    return { next: () => this.#attempt.read("scan", nextRow) };
  }
}
