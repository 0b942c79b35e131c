import { assert } from "../../lib/assert.ts";
import type { Clock, Timer } from "../clock.ts";

/** The lifetime of background work: a server, a node, a leadership, or a part of one. Closing it cancels all its timers. */
export class Scope {
  readonly clock: Clock;
  readonly #cleanups = new Set<() => void>();
  #isClosed = false;

  /** A scope within another one closes with it, at the latest. */
  constructor(parent: Scope | Clock) {
    this.clock = parent instanceof Scope ? parent.clock : parent;
    if (parent instanceof Scope) this.onClose(parent.onClose(() => this.close()).cancel);
  }

  /** Work that has awaited a call must check this before it goes on. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Runs the cleanups in the order in which they were added. A second call does nothing. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const cleanup of this.#cleanups) cleanup();
    this.#cleanups.clear();
  }

  /** If the scope is closed already, `cleanup` runs at once. */
  onClose(cleanup: () => void): Timer {
    if (this.#isClosed) cleanup();
    else this.#cleanups.add(cleanup);
    return { cancel: () => void this.#cleanups.delete(cleanup) };
  }

  assertOpen(): void {
    assert(!this.#isClosed, "nothing runs after its scope has closed");
  }

  after(ms: number, run: () => void): Timer {
    const timer = this.clock.after(ms, () => {
      this.assertOpen();
      this.#cleanups.delete(cancel);
      run();
    });
    const cancel = (): void => {
      this.#cleanups.delete(cancel);
      timer.cancel();
    };
    this.onClose(cancel);
    return { cancel };
  }

  every(ms: number, run: () => void): Task {
    return new Task(this, () => {
      run();
      return ms;
    }).start(ms);
  }

  /** Resolves with true after `ms`, or with false as soon as the scope is closed. */
  sleep(ms: number): Promise<boolean> {
    return new Promise((resume) => {
      const closing = this.onClose(() => resume(false));
      this.after(ms, () => {
        closing.cancel();
        resume(true);
      });
    });
  }
}

/** Returns the pause before the next step in ms, or undefined if the task rests until it is started again. */
type Step = () => number | undefined | Promise<number | undefined>;

/** Work that repeats in steps until its scope closes. A task that gets only a clock ends when its owner cancels it. */
export class Task {
  readonly #scope: Scope;
  readonly #step: Step;
  /** Stands for the step that is planned or under way. */
  #current: Timer | undefined;

  constructor(scope: Scope | Clock, step: Step) {
    this.#scope = scope instanceof Scope ? scope : new Scope(scope);
    this.#step = step;
  }

  /** Plans a step in `ms`, unless one is planned or under way. */
  start(ms: number): this {
    this.#current ??= this.#scope.after(ms, () => this.run());
    return this;
  }

  /** Plans a step in `ms`, in place of the planned one. */
  restart(ms: number): void {
    this.cancel();
    this.start(ms);
  }

  /** Takes a step now, in place of the planned one. */
  run(): void {
    if (this.#scope.isClosed) return;
    this.cancel();
    const own = { cancel() {} };
    this.#current = own;
    const ended = (pauseMs: number | undefined): void => {
      if (this.#current !== own) return;
      this.#current = undefined;
      if (pauseMs !== undefined) this.start(pauseMs);
    };
    const outcome = this.#step();
    if (outcome instanceof Promise) void outcome.then(ended);
    else ended(outcome);
  }

  /** A step under way runs to its end, and plans no other. */
  cancel(): void {
    this.#current?.cancel();
    this.#current = undefined;
  }
}
