import { clusterLogin } from "../../kv/users/login.ts";
import { type IndexRead, ownSource } from "../caller.ts";

/**
 * Called when a `ReadBarrier` completes or fails. `isCurrent` is true if this node has applied every write that was
 * acknowledged before the barrier was requested.
 */
export type AfterBarrier = (isCurrent: boolean) => void;

/**
 * A linearizable read that returns no data. Logins and new watches wait for it, so that this node checks them against the
 * newest permissions. All that arrive in the same turn of the event loop share one barrier.
 *
 * The barrier fails if no leader answers, or if this node is far behind.
 */
export class ReadBarrier implements IndexRead {
  readonly type = "index";
  readonly source = ownSource;
  readonly login = clusterLogin;
  readonly remainingMs = 0;
  readonly mayForward = true;
  readonly isStale = false;
  readonly waitingBytes = 0;
  readonly waiting: AfterBarrier[] = [];

  index(): void {
    for (const run of this.waiting) run(true);
  }

  refused(): void {
    for (const run of this.waiting) run(false);
  }

  /** The interface `Caller` requires `done` and `unknown`, but they are never called for a read. */
  done(): void {}
  unknown(): void {}
}
