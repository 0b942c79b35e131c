import { clusterLogin } from "../../kv/users/login.ts";
import { type IndexRead, ownSource } from "../caller.ts";

/** `isCurrent` is true if this node has applied every change that was acknowledged before the wait began. */
export type AfterBarrier = (isCurrent: boolean) => void;

/**
 * A read that returns nothing. The logins and new watches of one turn of the event loop wait for it together, so that they
 * are checked against the newest users and roles. It fails if no leader answers, or if this node is far behind.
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

  /** Only commands have the last two outcomes. */
  done(): void {}
  unknown(): void {}
}
