import type { Clock } from "../env/clock.ts";
import { SourceError } from "./source.ts";

/** A read waits at most this long for changes that the source has already made. */
const behindMsMax = 3_000;

/** Gets the reason if the standby cannot be known to have the source's state. */
type Reached = (problem: string | undefined) => void;

/** Lets reads wait until the standby has all that its source had when they arrived. Many reads share one question. */
export class SourceBarrier {
  readonly #clock: Clock;
  readonly #askMark: () => Promise<number>;
  #reachedMark = 0;
  #unasked: Reached[] = [];
  #isAsking = false;
  readonly #behind = new Map<Reached, number>();
  #closedText: string | undefined;

  /** `askMark` rejects with a SourceError if the source's mark says nothing about the newest writes. */
  constructor(clock: Clock, askMark: () => Promise<number>) {
    this.#clock = clock;
    this.#askMark = askMark;
  }

  wait(): Promise<string | undefined> {
    if (this.#closedText !== undefined) return Promise.resolve(this.#closedText);
    return new Promise((reached) => {
      this.#unasked.push(reached);
      if (!this.#isAsking) void this.#ask();
    });
  }

  /** Called when the state has all up to `mark`. */
  advance(mark: number): void {
    this.#reachedMark = Math.max(this.#reachedMark, mark);
    for (const [reached, wanted] of this.#behind) if (wanted <= mark) reached(undefined);
  }

  close(text: string): void {
    this.#closedText = text;
    for (const reached of [...this.#unasked.splice(0), ...this.#behind.keys()]) reached(text);
  }

  async #ask(): Promise<void> {
    this.#isAsking = true;
    while (this.#unasked.length > 0) {
      const [asked, before] = [this.#unasked.splice(0), this.#reachedMark];
      const reached: Reached = (problem) => {
        this.#behind.delete(reached);
        for (const each of asked) each(problem);
      };
      // So that `close` finds it.
      this.#behind.set(reached, Number.POSITIVE_INFINITY);
      try {
        const mark = await this.#askMark();
        if (mark < before) reached("The source is behind the standby, as if it was restored");
        else if (mark <= this.#reachedMark) reached(undefined);
        else if (this.#behind.has(reached)) this.#awaitMark(reached, mark);
      } catch (error) {
        if (!(error instanceof SourceError)) throw error;
        reached(error.message);
      }
    }
    this.#isAsking = false;
  }

  #awaitMark(reached: Reached, mark: number): void {
    const settle: Reached = (problem) => {
      timer.cancel();
      this.#behind.delete(settle);
      reached(problem);
    };
    const timer = this.#clock.after(behindMsMax, () =>
      settle("The standby has not caught up with its source"),
    );
    this.#behind.delete(reached);
    this.#behind.set(settle, mark);
  }
}
