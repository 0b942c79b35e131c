import type { Scope } from "../env/tasks/scope.ts";
import { Wakeup } from "../env/tasks/wakeup.ts";
import { SourceError } from "./source.ts";

/** A read waits at most this long for changes that the source has already made. */
const behindMsMax = 3_000;
const closedText = "The leader or the role of the standby has changed";

/** Called when a wait ends. `problem` is set if the standby cannot prove that it has the source's state. */
type Reached = (problem: string | undefined) => void;

/**
 * Holds each linearizable read until the standby has all writes that its source had when the read arrived. Many reads share
 * one request to the source.
 */
export class SourceBarrier {
  readonly #scope: Scope;
  readonly #wakeup: Wakeup;
  readonly #askMark: () => Promise<number>;
  #reachedMark = 0;
  #unasked: Reached[] = [];
  #isAsking = false;

  /** `askMark` asks the source for its mark, and rejects with a SourceError if the source may lack the newest writes. */
  constructor(scope: Scope, askMark: () => Promise<number>) {
    this.#scope = scope;
    this.#wakeup = new Wakeup(scope);
    this.#askMark = askMark;
  }

  wait(): Promise<string | undefined> {
    const { promise, resolve } = Promise.withResolvers<string | undefined>();
    const closing = this.#scope.onClose(() => resolve(closedText));
    this.#unasked.push(resolve);
    if (!this.#isAsking) void this.#ask();
    return promise.finally(closing.cancel);
  }

  /** Called when the standby has applied all changes up to `mark`. */
  advance(mark: number): void {
    this.#reachedMark = Math.max(this.#reachedMark, mark);
    this.#wakeup.wake();
  }

  async #ask(): Promise<void> {
    this.#isAsking = true;
    while (this.#unasked.length > 0 && !this.#scope.isClosed) {
      const [asked, before] = [this.#unasked.splice(0), this.#reachedMark];
      const reached: Reached = (problem) => {
        for (const each of asked) each(problem);
      };
      try {
        const mark = await this.#askMark();
        if (mark < before) reached("The source is behind the standby, as if it was restored");
        else void this.#awaitMark(mark).then(reached);
      } catch (error) {
        if (!(error instanceof SourceError)) throw error;
        reached(error.message);
      }
    }
    this.#isAsking = false;
  }

  async #awaitMark(mark: number): Promise<string | undefined> {
    const isReached = await this.#wakeup.until(() => mark <= this.#reachedMark, behindMsMax);
    return isReached ? undefined : "The standby has not caught up with its source";
  }
}
