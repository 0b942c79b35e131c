import type { Scope } from "../env/tasks/scope.ts";
import { Wakeup } from "../env/tasks/wakeup.ts";

/** Lets callers wait until this member has applied a revision. */
export class RevisionWaits {
  readonly #wakeup: Wakeup;
  #revision = 0;

  constructor(scope: Scope) {
    this.#wakeup = new Wakeup(scope);
  }

  /** Resolves with true once `revision` is applied, or with false if the timeout passes or the node stops first. */
  wait(revision: number, timeoutMs: number): Promise<boolean> {
    return this.#wakeup.until(() => revision <= this.#revision, Math.max(0, timeoutMs));
  }

  applied(revision: number): void {
    if (revision === this.#revision) return;
    this.#revision = revision;
    this.#wakeup.wake();
  }
}
