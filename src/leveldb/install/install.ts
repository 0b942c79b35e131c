import type { TableSyncs } from "../../env/tables/tables.ts";
import { assert, unreachable } from "../../lib/assert.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import type { TableFile } from "../manifest.ts";
import type { InstallOrder, InstallReport, InstallState } from "./install-messages.ts";

/**
 * Callbacks of an install, which replaces the whole state of a store. The caller of `Store.beginInstall` implements
 * them. They run from the event loop, or during any store method that waits for the worker, such as `flushSealed`.
 */
export interface InstallHooks {
  /** Called when the worker has written a chunk of size `bytes` and freed it. The caller can add the next chunk. */
  consumed(bytes: number): void;
  /** The new state has replaced the old one and is durable. The install has ended. */
  installed(): void;
  /** Called if the added rows are corrupt, or find no space. The install has ended, and the store is unchanged. */
  refused(error: KvraftError): void;
}

/** The functions of the store that an `Install` calls while it replaces the store's state. */
export interface InstallStore {
  send(order: InstallOrder): void;
  /** Throws the worker's error if the worker has failed. */
  check(): void;
  /**
   * Asserts that `state` is newer than the store: its log index must be higher, and its sequence number at least as high.
   */
  checkNewer(state: InstallState): void;
  built(file: TableFile): void;
  /** Closes and removes files that were built for this install. */
  forget(numbers: Iterable<number>): void;
}

/**
 * Replaces the whole state of a store by the state of another store. The store keeps its old state, and works as before,
 * until the whole new state is durable. Then a new MANIFEST replaces the old MANIFEST. So after a crash, the store has
 * either the whole old state or the whole new state.
 */
export class Install {
  readonly number: number;
  readonly #hooks: InstallHooks;
  readonly #store: InstallStore;
  /** Numbers of the files that the worker has completed for this install. */
  readonly #files = new Set<number>();
  /** The buffers of the chunks that the worker has yet to write, in order. `#free` has those that can be reused. */
  readonly #lent: SharedArrayBuffer[] = [];
  readonly #free: SharedArrayBuffer[] = [];
  #phase: "taking" | "finishing" | "over" | "closed" = "taking";

  constructor(number: number, syncs: TableSyncs, hooks: InstallHooks, store: InstallStore) {
    this.number = number;
    this.#hooks = hooks;
    this.#store = store;
    store.send({ step: "begin", install: number, syncs });
  }

  get isOver(): boolean {
    return this.#phase === "over" || this.#phase === "closed";
  }

  /** Whether `finish` was called and the install has not ended yet. */
  get isFinishing(): boolean {
    return this.#phase === "finishing";
  }

  /**
   * Copies the next chunk of rows (row-chunk.ts) and sends the copy to the worker. Throws the worker's error if the
   * worker has failed, and CLOSED if the store was closed.
   */
  add(rows: Bytes): void {
    this.#checkTaking();
    // Copy the rows into shared memory. This is several times faster than posting an ordinary buffer to the worker.
    let memory = this.#free.pop();
    if (memory === undefined || memory.byteLength < rows.length) memory = new SharedArrayBuffer(rows.length);
    this.#lent.push(memory);
    const shared = new Uint8Array(memory, 0, rows.length);
    shared.set(rows);
    this.#store.send({ step: "add", install: this.number, rows: shared });
  }

  /**
   * Tells the worker to replace the store's content by the added rows. Call it after the last `add`. `state` must be newer
   * than the store's state. Throws as `add` does.
   *
   * Until the hook `installed` or `refused` is called, the store may be read, but not written, sealed or flushed.
   */
  finish(state: InstallState): void {
    this.#checkTaking();
    this.#store.checkNewer(state);
    const { sequence, applied, historyFloor } = state;
    this.#store.send({ step: "finish", install: this.number, sequence, applied, historyFloor });
    this.#phase = "finishing";
  }

  /**
   * Cancels the install and leaves the store unchanged. Does nothing if the install is already over. Do not call this while
   * `isFinishing` is true.
   */
  abandon(): void {
    if (this.isOver) return;
    assert(this.#phase === "taking", "an install that was finished is not abandoned");
    this.#store.send({ step: "abandon", install: this.number });
    this.#giveUp();
  }

  /** Called when the store closes. Later calls of `add` and `finish` throw CLOSED. */
  close(): void {
    this.#phase = "closed";
  }

  /** Handles a progress or failure report from the worker thread. */
  receive(report: InstallReport): void {
    switch (report.step) {
      case "taken":
        this.#free.push(this.#lent.shift()!);
        return this.#hooks.consumed(report.bytes);
      case "built":
        this.#files.add(report.file.number);
        return this.#store.built(report.file);
      case "refused": {
        this.#giveUp();
        if (report.lacksSpace) return this.#hooks.refused(new KvraftError("NO_SPACE", report.why));
        const message = `Cannot install the rows of another store: they are corrupt (${report.why})`;
        return this.#hooks.refused(new KvraftError("CORRUPTION", message));
      }
      default:
        unreachable(report);
    }
  }

  /** Called when the store has switched to the new state. Marks the install as over and calls the `installed` hook. */
  installed(): void {
    this.#phase = "over";
    this.#hooks.installed();
  }

  #giveUp(): void {
    this.#phase = "over";
    this.#store.forget(this.#files);
  }

  #checkTaking(): void {
    if (this.#phase === "closed")
      throw new KvraftError(
        "CLOSED",
        "Cannot continue the install: the database was closed; open it and begin a new install",
      );
    assert(this.#phase === "taking", "an install that is finished or over takes nothing more");
    this.#store.check();
  }
}
