import { clusterLogin } from "../../wire/users/login.ts";
import { type IndexRead, ownSource } from "../caller.ts";

/**
 * Called when this node stops waiting to catch up with the leader. If `isCurrent` is true, the node has applied every write
 * that was acknowledged before the wait began. If it is false, the node's data may be stale.
 */
export type AfterBarrier = (isCurrent: boolean) => void;

/**
 * A linearizable read that returns no data. This node runs it before it checks a login or a new watch, to be sure that it
 * has applied the newest permissions. Requests from the same iteration of the event loop share one such read.
 *
 * The read fails if no leader answers, or if this node is far behind.
 */
export class ReadBarrier implements IndexRead {
  readonly type = "index";
  readonly source = ownSource;
  readonly login = clusterLogin;
  readonly remainingMs = 0;
  readonly mayForward = true;
  readonly isStale = false;
  readonly waitingBytes = 0;
  leaseMs = 0;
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
