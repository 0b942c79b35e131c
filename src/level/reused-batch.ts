import { WriteBatch } from "../leveldb/write-batch.ts";
import { keptBufferBytesMax } from "./write-ahead-log.ts";

/** One batch for many writes, so that a write allocates no memory. */
export class ReusedBatch {
  #batch = new WriteBatch();

  /** Returns an empty batch, which is valid until the next call. */
  empty(): WriteBatch {
    if (this.#batch.approximateSize > keptBufferBytesMax) this.#batch = new WriteBatch();
    else this.#batch.clear();
    return this.#batch;
  }
}
