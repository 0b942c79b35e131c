import { Task } from "../../env/tasks/scope.ts";
import { checkWhole } from "../arguments/given-numbers.ts";
import { checkOptions, optionsOf } from "../arguments/unknown-options.ts";
import { abandonable, type CallContext, type CallOptions, timeoutOf } from "../call-options.ts";
import { KVError } from "../kv-error.ts";

/** The watch's server may not have applied the revision yet when it is first asked. */
const askEveryMs = 20;

/** The calls of `waitFor` of one cache. A revision that changes no key of the cache arrives only as a progress report. */
export class CacheWaits {
  readonly #context: CallContext;
  readonly #waits = new Set<{ readonly revision: number; readonly resolve: () => void }>();
  readonly #asking: Task;
  #revision = 0;
  /** Why the cache follows no more. */
  #end: string | undefined;

  constructor(context: CallContext, requestProgress: () => void) {
    this.#context = context;
    this.#asking = new Task(context.scope, () => {
      requestProgress();
      return askEveryMs;
    });
  }

  async waitFor(revision: number, options: CallOptions): Promise<void> {
    const name = `wait for revision ${checkWhole("the revision", revision, 0)}`;
    checkOptions(name, options, optionsOf.call);
    const rest = { ...options, timeoutMs: timeoutOf(options, this.#context.timeoutMs) };
    if (this.#revision < revision && this.#end === undefined) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const wait = { revision, resolve };
      this.#waits.add(wait);
      this.#asking.run();
      try {
        const late =
          "the cache has not reached it in time, because it is disconnected, or the revision does not exist yet";
        await abandonable(this.#context.scope, name, promise, rest, late);
      } finally {
        this.#waits.delete(wait);
        if (this.#waits.size === 0) this.#asking.cancel();
      }
    }
    if (this.#revision < revision) throw new KVError("not-done", "Closed", `Cannot ${name}: ${this.#end}`);
  }

  reached(revision: number): void {
    this.#revision = revision;
    for (const wait of this.#waits) if (wait.revision <= revision) wait.resolve();
  }

  end(reason: string): void {
    this.#end ??= reason;
    for (const wait of this.#waits) wait.resolve();
  }
}
