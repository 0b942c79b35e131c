import { assert } from "../../../src/lib/assert.ts";

const windowMs = 1000;
/** A dozen clients in one process, each with a pause of 100 ms, stay below this count. A loop without a pause exceeds it. */
const dialsMax = 300;

/** Checks that a process pauses before it dials an address again. */
export class DialChecker {
  readonly #machine: string;
  readonly #windows = new Map<string, { readonly startMs: number; count: number }>();

  constructor(machine: string) {
    this.#machine = machine;
  }

  dialled(address: string, nowMs: number): void {
    let window = this.#windows.get(address);
    if (window === undefined || nowMs - window.startMs >= windowMs) {
      window = { startMs: nowMs, count: 0 };
      this.#windows.set(address, window);
    }
    window.count++;
    assert(window.count <= dialsMax, `${this.#machine} dials ${address} at most ${dialsMax} times a second`);
  }
}
