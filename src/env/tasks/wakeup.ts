import { Scope } from "./scope.ts";

/** Lets work wait for a change that other code announces with `wake`. All waits end when the scope closes. */
export class Wakeup {
  readonly #scope: Scope;
  readonly #checks = new Set<() => void>();
  #isWoken = false;

  constructor(scope: Scope) {
    this.#scope = scope;
  }

  wake(): void {
    this.#isWoken = true;
    if (this.#checks.size > 0) for (const check of this.#checks) check();
  }

  /** Resolves with true if `isDone` holds now or at a `wake`, and with false if the time, scope or signal ends first. */
  async until(isDone: () => boolean, timeoutMs?: number, signal?: AbortSignal): Promise<boolean> {
    let hasHeld = isDone();
    if (hasHeld || signal?.aborted) return hasHeld;
    const wait = new Scope(this.#scope);
    const end = (): void => wait.close();
    const check = (): void => {
      hasHeld ||= isDone();
      if (hasHeld) end();
    };
    this.#checks.add(check);
    signal?.addEventListener("abort", end);
    if (timeoutMs !== undefined) wait.after(timeoutMs, end);
    await new Promise<void>((resume) => wait.onClose(resume));
    this.#checks.delete(check);
    signal?.removeEventListener("abort", end);
    return hasHeld;
  }

  /** A pause that `wake` cuts short. A `wake` between two pauses cuts the next one short. */
  async sleep(ms: number): Promise<void> {
    await this.until(() => this.#isWoken, ms);
    this.#isWoken = false;
  }
}
