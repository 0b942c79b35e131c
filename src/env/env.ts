import type { Clock } from "./clock.ts";
import type { Disk } from "./disk.ts";
import type { Net } from "./net.ts";
import type { Passwords } from "./passwords.ts";
import type { ProcessUsage } from "./process-usage.ts";
import type { Tables } from "./tables.ts";
import type { Workers } from "./workers.ts";

/**
 * Everything that connects the program with the outside world. The simulator provides another Env and runs all other
 * code unchanged.
 */
export interface Env {
  readonly clock: Clock;
  readonly disk: Disk;
  readonly net: Net;
  readonly tables: Tables;
  readonly workers: Workers;
  /** The maximum number of file descriptors that this process may open. Undefined if unknown. */
  readonly descriptorsMax?: number | undefined;
  /** Only for metrics and the log. A simulated machine has neither. */
  readonly usage?: () => ProcessUsage;
  readonly freeDiskBytes?: (folder: string) => number | undefined;
  /** Requests a garbage collection. Left to itself, the runtime frees unused buffers too late. */
  readonly collect?: () => void;
  /** Replaces argon2id. Set only where time is virtual. */
  readonly passwords?: Passwords;
  /** Returns 32 unpredictable bits. They make the node's ids and secrets, and seed its other random numbers. */
  random32(): number;
}
