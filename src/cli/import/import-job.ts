import { toHex } from "../../lib/bytes.ts";
import type { Client } from "../context.ts";
import { isTooLarge, tooLargeAt } from "./filter.ts";
import { type ImportEntry, type ImportedPut, MalformedLine } from "./reading.ts";

/** A batch has at most this many keys. The servers apply it as one transaction. */
const batchKeysMax = 500;
/** The maximum total size of the keys and values in one batch, in bytes. A record that exceeds it is sent alone. */
const batchBytesMax = 512 * 1024;
/** The maximum number of batches that are sent but not yet acknowledged. At this limit, reading the input pauses. */
const batchesInFlightMax = 4;
/**
 * The slowest write rate that the import expects, in bytes per ms. A batch's timeout grows by its size divided by this rate.
 */
const bytesPerMs = 1024;

interface Batch {
  readonly puts: readonly ImportedPut[];
  /** The input line number of each entry of `puts`. */
  readonly lines: readonly number[];
  /** The number of the first input line after this batch. */
  readonly nextLine: number;
  readonly stored: Promise<unknown>;
  isStored: boolean;
}

/** One run of `kvraft import`: writes the entries of a file to the cluster, with several batches in flight. */
export class ImportJob {
  readonly #client: Pick<Client, "batch">;
  readonly #timeoutMs: number;
  readonly #from: number;
  /** The input line at which an interrupted import can resume (--from). All earlier lines are done. */
  nextLine: number;
  /** The number of distinct keys imported so far. */
  keys = 0;
  /**
   * The number of input keys that were skipped because they have a lease. An import does not create leases, so such a key
   * would be stored without its lease and might never expire.
   */
  skipped = 0;
  readonly #inFlight: Batch[] = [];
  #puts: ImportedPut[] = [];
  #lines: number[] = [];
  #bytes = 0;
  #isStopped = false;

  /** `timeoutMs` is the base timeout of a batch; larger batches get more time. `from` is the first line to import. */
  constructor(client: Pick<Client, "batch">, timeoutMs: number, from: number) {
    this.#client = client;
    this.#timeoutMs = timeoutMs;
    this.#from = from;
    this.nextLine = from;
  }

  async run(entries: AsyncIterable<ImportEntry>, showProgress: () => void): Promise<void> {
    let number = this.#from;
    for await (const entry of this.#storingAtCorruption(entries, () => number)) {
      if (this.#isStopped) return;
      number = entry.line;
      // Before parsing a long entry, wait until all pending batches are stored. Parsing blocks the event loop, and the
      // batches could time out in the meantime.
      if (entry.bytes > batchBytesMax) await this.#finish(number);
      let put: ImportedPut;
      try {
        put = entry.read();
      } catch (error) {
        await this.#finish(number);
        throw error;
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
    await this.#finish(number + 1);
  }

  /** Passes the entries on. When the rest of the file cannot be read, stores those before it. */
  async *#storingAtCorruption(
    entries: AsyncIterable<ImportEntry>,
    lastLine: () => number,
  ): AsyncGenerator<ImportEntry> {
    try {
      yield* entries;
    } catch (error) {
      // Store the entries before the malformed line. Resume right after the last entry: the reader may have buffered more.
      if (error instanceof MalformedLine) await this.#finish(Math.min(error.line, lastLine() + 1));
      throw error;
    }
  }

  /** Sends no more batches, and waits for those in flight. Returns whether any line was stored. */
  async stop(): Promise<boolean> {
    this.#isStopped = true;
    const batches = [...this.#inFlight];
    await Promise.allSettled(batches.map(({ stored }) => stored));
    return this.nextLine > this.#from || this.keys > 0 || batches.some(({ isStored }) => isStored);
  }

  async #finish(nextLine: number): Promise<void> {
    await this.#send(nextLine);
    while (this.#inFlight.length > 0) await this.#awaitFirst();
  }

  /**
   * Sends the buffered puts, if any, as one batch. If `batchesInFlightMax` batches are now in flight, waits for the oldest.
   */
  async #send(nextLine: number): Promise<void> {
    if (this.#puts.length === 0 || this.#isStopped) return;
    const stored = this.#store(this.#puts, this.#bytes);
    const batch: Batch = { puts: this.#puts, lines: this.#lines, nextLine, stored, isStored: false };
    this.#inFlight.push(batch);
    // The empty error handler only prevents an unhandled rejection. `#awaitFirst` handles the error later, when this batch
    // is the oldest in `#inFlight`.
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
    const changes = puts.map(({ type, key, value, expires, ttlMs }) => ({
      type,
      key,
      value,
      expires,
      ttlMs,
    }));
    return this.#client.batch(changes, { timeoutMs: this.#timeoutMs + Math.ceil(bytes / bytesPerMs) });
  }

  /**
   * Marks a batch as stored, and advances `nextLine` to the first batch that is not stored yet. Batches can finish out of
   * order.
   */
  #setStored(batch: Batch): void {
    batch.isStored = true;
    while (this.#inFlight[0]?.isStored) {
      const { puts, nextLine } = this.#inFlight.shift()!;
      this.keys += puts.filter(({ isRepeated }) => !isRepeated).length;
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

  /**
   * Retries a batch that was refused as too large, one put at a time. If a single put is too large, throws an error with
   * its line number; the puts before it are stored.
   */
  async #storeEachLine(batch: Batch): Promise<void> {
    // Later batches were already sent. Wait for them and collect the keys that they stored. The loop below skips those keys,
    // so that an earlier line does not overwrite the value of a later line.
    const later = this.#inFlight.slice(1);
    await Promise.allSettled(later.map(({ stored }) => stored));
    const newer = new Set(
      later.flatMap(({ isStored, puts }) => (isStored ? puts.map(({ key }) => toHex(key)) : [])),
    );
    for (const [index, put] of batch.puts.entries()) {
      const line = batch.lines[index]!;
      this.nextLine = line;
      if (this.#isStopped) return;
      if (newer.has(toHex(put.key))) continue;
      try {
        await this.#store([put], put.key.length + put.value.length);
      } catch (error) {
        if (!isTooLarge(error)) throw error;
        throw tooLargeAt(line, error);
      }
    }
    this.#setStored(batch);
  }
}
