import type { Limits } from "../../config/config.ts";
import { formatSize } from "../../config/units.ts";
import { fileBytesOf } from "../../leveldb/properties.ts";
import { advice, worded } from "../../lib/advice.ts";
import type { ClusterSpace } from "./cluster-space.ts";
import { Defragmentation, type Done } from "./defragmentation.ts";
import { type ReclaimerParts, SpaceReclaimer } from "./space-reclaimer.ts";

interface Neighbours extends ReclaimerParts {
  readonly clusterSpace: ClusterSpace;
}

/**
 * The leader discards old revisions to free space only after disk usage has stayed over the quota for this many ms. So a
 * brief spike, such as during a flush or merge, does not make it discard any.
 */
const staysExceededMs = 2_000;

/**
 * Checks the disk usage of the Raft log and the store against `limits.quotaBytes`. Only the leader enforces the quota, by
 * refusing to propose writes. Committed entries are always applied, even over the quota.
 *
 * A full disk (space/) has the same effects as an exceeded quota, so this class also reports it.
 */
export class Quota {
  /** Whether disk usage has been over the quota for `staysExceededMs`. If so, a leader discards old revisions early. */
  staysExceeded = false;
  /** Whether the disk of this or another voter has been full for `staysExceededMs`. */
  staysFull = false;
  /** Whether disk usage is near or over the quota. If so, old log entries are no longer kept for lagging followers. */
  isNear = false;
  /** Why a leader refuses writes that need more space, with advice for the operator. Empty if it does not. */
  problem = "";
  /** The text for `problem` if this node's own quota is exceeded, otherwise empty. */
  ownProblem = "";
  readonly defragmentation: Defragmentation;
  readonly #replica: Neighbours;
  readonly #reclaimer: SpaceReclaimer;
  #exceededAtMs = 0;
  #fullSinceMs: number | undefined;

  constructor(replica: Neighbours) {
    this.#replica = replica;
    this.defragmentation = new Defragmentation(replica);
    this.#reclaimer = new SpaceReclaimer(replica, this);
  }

  get isExceeded(): boolean {
    return this.problem !== "";
  }

  /** Whether the disk of this or another voter is full. */
  get isFull(): boolean {
    return this.#fullSinceMs !== undefined;
  }

  /** Whether the space of a compaction is about to come free on a full disk. */
  get isReclaiming(): boolean {
    return this.#reclaimer.isBusy;
  }

  get hasGarbage(): boolean {
    return this.#reclaimer.hasGarbage;
  }

  get usedBytes(): number {
    return this.#replica.persister.bytes + fileBytesOf(this.#replica.store.state);
  }

  /** The disk quota in bytes, or 0 if there is none. */
  get bytesMax(): number {
    return this.#replica.config.limits.quotaBytes;
  }

  /**
   * Compares disk usage with the quota, and updates `isNear`, `isExceeded`, `staysExceeded` and `problem`. Frees space if
   * the usage is near or above the quota. Called several times a second.
   */
  tick(): void {
    const { log, clusterSpace } = this.#replica;
    const wasExceeded = this.ownProblem !== "";
    if (this.bytesMax > 0 || this.isNear) this.#checkOwn();
    this.problem = this.ownProblem || clusterSpace.refusal;
    if (this.ownProblem !== "" && !wasExceeded)
      log("warn", `${this.problem}. As the leader, this node refuses writes that need space`);
    if (wasExceeded && this.ownProblem === "") log("info", "The data directory is within its quota again");
    this.#checkDisks();
    this.#reclaimer.tick();
    this.defragmentation.check();
  }

  /** Frees all space that can be freed. Calls `done` when `isExceeded` shows the effect. */
  reclaim(done: Done): void {
    this.defragmentation.request(done);
  }

  #checkOwn(): void {
    const { clock, store, config } = this.#replica;
    const { usedBytes, bytesMax } = this;
    // Count the memtables as used disk space too. A flush will write their data to table files before the node can delete it
    // from the Raft log, so for a while the data is on disk twice.
    const { memtableBytes, sealedBytes } = store.state;
    this.isNear =
      bytesMax > 0 && usedBytes + memtableBytes + sealedBytes > bytesMax - reserveBytesOf(config.limits);
    const isExceeded = bytesMax > 0 && usedBytes > bytesMax;
    if (this.ownProblem === "") this.#exceededAtMs = clock.monotonicMs();
    this.staysExceeded = isExceeded && clock.monotonicMs() - this.#exceededAtMs >= staysExceededMs;
    this.ownProblem = isExceeded
      ? `The data directory holds ${(Math.ceil((10 * usedBytes) / 2 ** 20) / 10).toFixed(1)}MiB, and its quota is ` +
        `${formatSize(bytesMax)}; ${worded(advice.freeSpace, config.dialect)}; ` +
        "kvraft du shows what takes the space"
      : "";
  }

  #checkDisks(): void {
    const { clock, space, clusterSpace } = this.#replica;
    const isFull = space.isFull || (clusterSpace.refusal !== "" && clusterSpace.retiredRefusal === "");
    this.#fullSinceMs = isFull ? (this.#fullSinceMs ?? clock.monotonicMs()) : undefined;
    this.staysFull =
      this.#fullSinceMs !== undefined && clock.monotonicMs() - this.#fullSinceMs >= staysExceededMs;
  }
}

/**
 * Returns how many bytes of the disk quota the node tries to keep free. If less is free, the node compacts its Raft log
 * early, to avoid having to refuse writes. The reserve is small because early compaction has a cost: with a shorter log,
 * more followers need a snapshot.
 */
function reserveBytesOf({ quotaBytes, memtableBytes, segmentBytes }: Limits): number {
  return Math.min(quotaBytes / 4, 2 * (memtableBytes + segmentBytes));
}
