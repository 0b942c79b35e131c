import { KVError } from "../../client/kv-error.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import type { Client, Input } from "../context.ts";
import { readLines } from "../input.ts";
import { type ImportedPut, parseRecord } from "./import-record.ts";

/** A batch has at most this many keys. The servers apply it as one transaction. */
const batchKeysMax = 500;
/** The keys and values of a batch have at most this many bytes. A larger record is a batch of its own. */
const batchBytesMax = 512 * 1024;
/** While the servers store some batches, the next ones are read. */
const batchesInFlightMax = 4;
/** The servers store at least this many bytes in a millisecond. A large record gets more time than other requests. */
const bytesPerMs = 1024;

/** A line of the source that is not a record. */
export class DamagedLine extends KvraftError {}

interface Batch {
  readonly puts: readonly ImportedPut[];
  /** The number of the line of each put. */
  readonly lines: readonly number[];
  /** The line after the batch. */
  readonly nextLine: number;
  readonly stored: Promise<unknown>;
  isStored: boolean;
}

/** Stores the lines of a source in batches, in their order. Some batches are under way at the same time. */
export class ImportJob {
  readonly #client: Pick<Client, "batch">;
  readonly #timeoutMs: number;
  readonly #from: number;
  /** All lines before this one are stored. */
  nextLine: number;
  /** How many keys are stored. */
  keys = 0;
  /** How many keys were left out because they have a lease. Without that lease they would stay for ever. */
  skipped = 0;
  readonly #inFlight: Batch[] = [];
  #puts: ImportedPut[] = [];
  #lines: number[] = [];
  #bytes = 0;
  #isStopped = false;

  /** `timeoutMs` is the time limit of a batch of usual size. */
  constructor(client: Pick<Client, "batch">, timeoutMs: number, from: number) {
    this.#client = client;
    this.#timeoutMs = timeoutMs;
    this.#from = from;
    this.nextLine = from;
  }

  async run(source: Pick<Input, "chunks">, showProgress: () => void): Promise<void> {
    let number = 0;
    for await (const line of readLines(source)) {
      if (this.#isStopped) return;
      if (++number < this.#from || line.length === 0) continue;
      // This process reads no answers while it decodes a long line. A batch in flight could then seem to be late.
      if (line.length > batchBytesMax) await this.#finish(number);
      const put = recordOf(line, number);
      if (put instanceof DamagedLine) {
        await this.#finish(number);
        throw put;
      }
      if (put.hasLease) {
        this.skipped++;
        continue;
      }
      const bytes = put.key.length + put.value.length;
      if (this.#puts.length === batchKeysMax || this.#bytes + bytes > batchBytesMax) {
        await this.#send(number);
        if (!this.#isStopped) showProgress();
      }
      this.#puts.push(put);
      this.#lines.push(number);
      this.#bytes += bytes;
    }
    if (number < this.#from - 1)
      throw new KvraftError(
        "INVALID_ARGUMENT",
        `--from is ${this.#from}, but there are only ${number} lines`,
      );
    await this.#finish(number + 1);
  }

  /** Sends no more batches, and waits for those in flight. Returns whether any line was stored. */
  async stop(): Promise<boolean> {
    this.#isStopped = true;
    const batches = [...this.#inFlight];
    await Promise.allSettled(batches.map(({ stored }) => stored));
    return this.nextLine > this.#from || batches.some(({ isStored }) => isStored);
  }

  async #finish(nextLine: number): Promise<void> {
    await this.#send(nextLine);
    while (this.#inFlight.length > 0) await this.#awaitFirst();
  }

  /** Sends the lines that were read, when there are any. Then waits until there is room for another batch. */
  async #send(nextLine: number): Promise<void> {
    if (this.#puts.length === 0 || this.#isStopped) return;
    const stored = this.#store(this.#puts, this.#bytes);
    const batch: Batch = { puts: this.#puts, lines: this.#lines, nextLine, stored, isStored: false };
    this.#inFlight.push(batch);
    // `#awaitFirst` reports the failure. It may still wait for an earlier batch when this one fails.
    stored.then(
      () => this.#setStored(batch),
      () => {},
    );
    this.#puts = [];
    this.#lines = [];
    this.#bytes = 0;
    if (this.#inFlight.length === batchesInFlightMax) await this.#awaitFirst();
  }

  #store(puts: readonly ImportedPut[], bytes: number): Promise<unknown> {
    return this.#client.batch(puts, { timeoutMs: this.#timeoutMs + Math.ceil(bytes / bytesPerMs) });
  }

  /** Batches can be stored in another order than they were sent. Only the lines before a gap count. */
  #setStored(batch: Batch): void {
    batch.isStored = true;
    while (this.#inFlight[0]?.isStored) {
      const { puts, nextLine } = this.#inFlight.shift()!;
      this.keys += puts.length;
      this.nextLine = nextLine;
    }
  }

  async #awaitFirst(): Promise<void> {
    const batch = this.#inFlight[0]!;
    try {
      await batch.stored;
    } catch (error) {
      if (!isTooLarge(error)) throw error;
      await this.#storeEachLine(batch);
    }
  }

  /** The servers refuse a whole batch when one record is too large. Stores the lines before it, and names its line. */
  async #storeEachLine(batch: Batch): Promise<void> {
    for (const [index, put] of batch.puts.entries()) {
      const line = batch.lines[index]!;
      this.nextLine = line;
      if (this.#isStopped) return;
      try {
        await this.#store([put], put.key.length + put.value.length);
      } catch (error) {
        if (!isTooLarge(error)) throw error;
        throw new KVError(error.outcome, error.code, `Cannot import line ${line}: ${error.message}`);
      }
    }
    this.#setStored(batch);
  }
}

function recordOf(line: Bytes, number: number): ImportedPut | DamagedLine {
  try {
    return parseRecord(line);
  } catch (error) {
    return new DamagedLine("INVALID_ARGUMENT", `Cannot import line ${number}: ${messageOf(error)}`);
  }
}

function isTooLarge(error: unknown): error is KVError {
  return error instanceof KVError && error.code === "ErrTooLarge";
}
