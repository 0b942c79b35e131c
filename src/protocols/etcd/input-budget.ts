import type { Limits } from "../../config/config.ts";
import { defaultLimits } from "../../config/defaults.ts";
import { defaultWindowBytes } from "../http2/frames.ts";
import { streamWindowBytes } from "../http2/stream.ts";

/**
 * Limits the memory of large requests on the etcd port, from their first bytes to their answer. A client sends its requests
 * interleaved, so their beginnings alone could exceed `limits.clientBytes`, which would close the connection.
 */
export class InputBudget {
  /**
   * How many bytes of a request a client may send before memory is reserved for it. Less if memory is scarce, at the cost of
   * round trips.
   */
  readonly windowBytes: number;
  freeBytes: number;

  constructor({ clientBytes }: Pick<Limits, "clientBytes">) {
    this.windowBytes = clientBytes < defaultLimits.clientBytes ? defaultWindowBytes : streamWindowBytes;
    this.freeBytes = clientBytes / 8;
  }
}

interface Upload {
  resume(): void;
}

/** The large requests of one connection. One of them always runs, so that no client can stop another. */
export class Uploads {
  readonly #budget: InputBudget;
  /** The large requests that wait for memory, each with its size, in the order of arrival. */
  readonly #waiting = new Map<Upload, number>();
  readonly #running = new Map<Upload, number>();

  constructor(budget: InputBudget) {
    this.#budget = budget;
  }

  /** Resumes the upload when its bytes are reserved. */
  add(upload: Upload, bytes: number): void {
    this.#waiting.set(upload, bytes);
    this.#advance();
  }

  remove(upload: Upload): void {
    this.#budget.freeBytes += this.#running.get(upload) ?? 0;
    this.#running.delete(upload);
    this.#waiting.delete(upload);
    this.#advance();
  }

  #advance(): void {
    for (const [upload, bytes] of this.#waiting) {
      if (this.#running.size > 0 && bytes > this.#budget.freeBytes) return;
      this.#waiting.delete(upload);
      this.#running.set(upload, bytes);
      this.#budget.freeBytes -= bytes;
      upload.resume();
    }
  }
}
