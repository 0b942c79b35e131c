import { WriteBatch } from "../write-batch.ts";
import { keptBufferBytesMax } from "./write-ahead-log.ts";

/** Reuses one `WriteBatch` for successive writes, to avoid allocating a buffer for each. */
export class ReusedBatch {
  #batch = new WriteBatch();

  /** Returns an empty batch, which is valid until the next call. */
  empty(): WriteBatch {
    if (this.#batch.approximateSize > keptBufferBytesMax) this.#batch = new WriteBatch();
    else this.#batch.clear();
    return this.#batch;
  }
}
