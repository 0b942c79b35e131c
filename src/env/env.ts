import type { Clock } from "./clock.ts";
import type { Passwords } from "./crypto/passwords.ts";
import type { Disk } from "./disk/disk.ts";
import type { FileSystems } from "./disk/file-systems.ts";
import type { GrpcDialer } from "./net/grpc.ts";
import type { Net } from "./net/net.ts";
import type { ProcessUsage } from "./process-usage.ts";
import type { Tables } from "./tables/tables.ts";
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
  /** Removes the unfinished backups that a killed server of this data directory has left. */
  readonly clearSpool?: (dataDir: string) => void;
  /** Returns how many more file descriptors this process may open now. Undefined if unknown. */
  readonly freeDescriptors?: () => number | undefined;
  /** These three report resource use. Most simulations omit them. */
  readonly usage?: () => ProcessUsage;
  readonly freeDiskBytes?: (directory: string) => number | undefined;
  readonly fileSystems?: FileSystems;
  /** The present memory limit of this process, and what it and its helpers hold that the kernel cannot reclaim. */
  readonly memory?: { limitBytes(): number; usedBytes(): number };
  /** Requests a garbage collection. Left to itself, the runtime frees unused buffers too late. */
  readonly collect?: () => void;
  /** Also collects the garbage that has lived for a while, which `collect` leaves until the process is large. */
  readonly collectAll?: () => void;
  /** Collects only if the process has grown towards its memory limit, and that limit is low. */
  readonly collectIfGrown?: () => void;
  /** A replacement for the real password hashing (argon2id), for tests and simulations that run in virtual time. */
  readonly passwords?: Passwords;
  /** A replacement for the random names of the server's own clients, so that a simulation repeats. */
  readonly newName?: () => string;
  /** A replacement for the real client of gRPC, with which a standby calls etcd. */
  readonly grpc?: GrpcDialer;
  /** Returns 32 unpredictable bits. Used to generate the node's ids and secrets, and to seed its pseudo-random numbers. */
  random32(): number;
}
