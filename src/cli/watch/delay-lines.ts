import { backoffMs } from "../../env/tasks/backoff.ts";
import type { Output } from "../context.ts";

/** The pause between two lines of one outage doubles, so that causes that alternate do not fill a log. */
const pauseMsMin = 1_000;
const pauseMsMax = 60_000;

type Cause = { readonly reason: string } | undefined;

/** Tells on stderr when a watch has lost its server, when the cause has changed, and when the watch goes on. */
export class DelayLines {
  readonly #stderr: Output;
  readonly #activity: string;
  #told: { readonly reason: string; readonly count: number; readonly nextMs: number } | undefined;

  constructor(stderr: Output, activity = "looks for a server") {
    this.#activity = activity;
    this.#stderr = stderr;
  }

  readonly onDelay = (reason: string | undefined): void => {
    if (reason !== undefined) return this.#tell(reason, 0);
    if (this.#told !== undefined) this.#stderr.write("kvraft: the watch goes on\n");
    this.#told = undefined;
  };

  readonly onCause = (cause: Cause): void => {
    const told = this.#told;
    if (cause === undefined || told === undefined) return;
    if (cause.reason !== told.reason && performance.now() >= told.nextMs)
      this.#tell(cause.reason, told.count + 1);
  };

  /** For a follower that has no `onDelay`. */
  readonly onCauseAlone = (cause: Cause, hasEnded?: true): void => {
    if (cause !== undefined && this.#told !== undefined) this.onCause(cause);
    else if (!hasEnded) this.onDelay(cause?.reason);
  };

  #tell(reason: string, count: number): void {
    this.#told = { reason, count, nextMs: performance.now() + backoffMs(pauseMsMin, pauseMsMax, count) };
    this.#stderr.write(`kvraft: the watch ${this.#activity}: ${reason}\n`);
  }
}
