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
  readonly #rowOf: (record: ScannedRecord) => Row | undefined;
  readonly #skips: boolean;

  /** @internal */
  constructor(
    attempt: TransactAttempt,
    options: MergingCursorOptions,
    rowOf: (record: ScannedRecord) => Row | undefined,
    skips = false,
  ) {
    this.#attempt = attempt;
    this.#options = options;
    this.#rowOf = rowOf;
    this.#skips = skips;
  }

  /** The revision that the transaction reads. It is undefined until the transaction's first read is answered. */
  get revision(): number | undefined {
    return this.#attempt.revision || undefined;
  }

  /**
   * If `skips` is true, `change` may return undefined to skip a row, and the limit counts only the other rows.
   *
   * @internal
   */
  static map<From, To>(
    scan: TransactionScan<From>,
    change: (row: From) => To | undefined,
    skips: boolean,
  ): TransactionScan<To> {
    return new TransactionScan(scan.#attempt, scan.#options, (record) => change(scan.#rowOf(record)!), skips);
  }

  /** Reads all rows into memory. */
  toArray(): Promise<Row[]> {
    return this.#attempt.read("scan", async () => {
      const [cursor, rows] = [this.#cursor(), [] as Row[]];
      for (let next = cursor.next(); next !== "end"; next = cursor.next())
        if (next === "load") await cursor.load();
        else rows.push(next.value);
      return rows;
    });
  }

  [Symbol.asyncIterator](): AsyncIterator<Row, undefined> {
    this.#attempt.checkOpen("scan");
    const cursor = this.#cursor();
    const nextRow = async (): Promise<IteratorResult<Row, undefined>> => {
      let next = cursor.next();
      for (; next === "load"; next = cursor.next()) await cursor.load();
      return next === "end" ? { done: true, value: undefined } : next;
    };
    return { next: () => this.#attempt.read("scan", nextRow) };
  }

  #cursor(): { next(): { done: false; value: Row } | "load" | "end"; load(): Promise<void> } {
    const cursor = this.#attempt.cursor(this.#skips ? { ...this.#options, limit: 0 } : this.#options);
    let rowsLeft = (this.#skips && this.#options.limit) || Number.POSITIVE_INFINITY;
    return {
      load: () => cursor.load(),
      next: () => {
        while (rowsLeft > 0) {
          const next = cursor.next();
          if (typeof next === "string") return next;
          const value = this.#rowOf(next);
          if (value === undefined) continue;
          rowsLeft--;
          return { done: false, value };
        }
        return "end";
      },
    };
  }
}
