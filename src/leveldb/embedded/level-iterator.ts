import { AbstractIterator, type AbstractIteratorOptions } from "abstract-level";
import type { Data } from "./data.ts";
import { LevelError, throwLevelError } from "./level-error.ts";
import type { RangeCursor } from "./range-cursor.ts";
import type { Turns } from "./turns.ts";

type Entry = [key: Data | undefined, value: Data | undefined];

export interface LevelIteratorOptions extends AbstractIteratorOptions<Data, Data> {
  readonly highWaterMarkBytes?: number | undefined;
}

/** The default of `highWaterMarkBytes`: `nextv` stops adding entries once it has read more than this many bytes. */
const pageBytesMax = 1024 * 1024;

/** The iterator of KvraftLevel. Its base class enforces the option `limit` and decodes the entries. */
export class LevelIterator<Database> extends AbstractIterator<Database, Data, Data> {
  /** Undefined if the iterator was created from a closed snapshot. abstract-level then rejects every read itself. */
  readonly #cursor: RangeCursor | undefined;
  readonly #options: LevelIteratorOptions;
  readonly #turns: Turns;

  constructor(
    database: Database,
    options: LevelIteratorOptions,
    cursor: RangeCursor | undefined,
    turns: Turns,
  ) {
    super(database, options);
    this.#cursor = cursor;
    this.#options = options;
    this.#turns = turns;
  }

  protected _next(): Entry | undefined | Promise<Entry | undefined> {
    return this.#answer(1, this.#read());
  }

  protected _nextv(size: number): Entry[] | Promise<Entry[]> {
    const bytesMax = this.#options.highWaterMarkBytes ?? pageBytesMax;
    const entries: Entry[] = [];
    let bytes = 0;
    for (let entry = this.#read(); entry !== undefined; entry = this.#read()) {
      entries.push(entry);
      bytes += (entry[0]?.length ?? 0) + (entry[1]?.length ?? 0);
      if (entries.length >= size || bytes > bytesMax) break;
    }
    return this.#answer(entries.length, entries);
  }

  protected _seek(target: Data): void {
    this.#cursor?.seek(target);
  }

  protected async _close(): Promise<void> {
    this.#cursor?.iterator.close();
  }

  #read(): Entry | undefined {
    try {
      if (!this.#cursor?.advance()) return undefined;
    } catch (error) {
      throwLevelError(error);
    }
    const { iterator } = this.#cursor;
    const { keys, values, keyEncoding, valueEncoding } = this.#options;
    return [
      keys ? (keyEncoding === "utf8" ? iterator.keyText() : iterator.key()) : undefined,
      values ? (valueEncoding === "utf8" ? iterator.valueText() : iterator.value()) : undefined,
    ];
  }

  #answer<Result>(keys: number, result: Result): Result | Promise<Result> {
    const answer = this.#turns.after(keys, result);
    const { signal } = this.#options;
    return signal ? unlessAborted(answer, signal) : answer;
  }
}

/**
 * Resolves with `answer`, or rejects if `signal` is aborted. The signal is checked after the `await`, to catch an abort
 * that comes right after the user has called `next()`.
 */
async function unlessAborted<Result>(answer: Result | Promise<Result>, signal: AbortSignal): Promise<Result> {
  const result = await answer;
  if (!signal.aborted) return result;
  throw new LevelError("LEVEL_ABORTED", "Cannot read the iterator: its signal was aborted", {
    cause: signal.reason,
  });
}
