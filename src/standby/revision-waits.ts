import type { Clock } from "../env/clock.ts";

/** Those who wait until this member has applied a revision. */
export class RevisionWaits {
  readonly #clock: Clock;
  readonly #waiting = new Map<(isReached: boolean) => void, number>();
  #revision = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves with false if the time ends first. */
  wait(revision: number, timeoutMs: number): Promise<boolean> {
    if (revision <= this.#revision) return Promise.resolve(true);
    return new Promise((resolve) => {
      const end = (isReached: boolean): void => {
        timer.cancel();
        this.#waiting.delete(end);
        resolve(isReached);
      };
      const timer = this.#clock.after(Math.max(0, timeoutMs), () => end(false));
      this.#waiting.set(end, revision);
    });
  }

  applied(revision: number): void {
    if (revision === this.#revision) return;
    this.#revision = revision;
    if (this.#waiting.size > 0) for (const [end, wanted] of this.#waiting) if (wanted <= revision) end(true);
  }
}
