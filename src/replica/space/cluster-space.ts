import type { DiskStatus } from "../../api/status.ts";
import type { ServerConfig } from "../../config/config.ts";
import type { Clock } from "../../env/clock.ts";
import { advice, worded } from "../../lib/advice.ts";
import { roundedSize } from "../../lib/text.ts";
import { isQuorum, isVoter } from "../../raft/quorum.ts";
import type { NodeId } from "../../raft/types.ts";
import { heldBytesOn, type Sharer } from "./budget.ts";
import { LogRetention, type LogRetentionParts } from "./log-retention.ts";
import { logFullLevel, PeerDisks } from "./peer-disks.ts";

export interface ClusterSpaceOptions {
  readonly clock: Clock;
  readonly config: ServerConfig;
  readonly replica: LogRetentionParts & {
    readonly quota: { readonly bytesMax: number; readonly usedBytes: number };
  };
  /** Sends LogFull to all other members. */
  readonly tellFull: () => void;
  readonly log: (level: "warn" | "info", line: string) => void;
}

/**
 * The cluster keeps writing without a full member if that member's disk offers less than this fraction of a quorum's disks.
 */
const equalPart = 0.9;
const tellEveryMs = 100;
/** A leader's offer of a snapshot counts for this many ms. The leader repeats the offer far more often. */
const offerValidMs = 2_000;

/**
 * Decides what one member's full disk means for the cluster. A follower that is left behind may never catch up, because the
 * deletions that would free its space come after writes that it cannot store. So a full voter makes all members refuse new
 * data, unless its disk is smaller than those of a quorum.
 */
export class ClusterSpace {
  /** Why new data is refused, with advice. Empty if it is not. */
  refusal = "";
  /** Why new data is refused, if the cause is a retired member (one with a corrupt store), which cannot compact its log. */
  retiredRefusal = "";
  /** Whether the cluster goes on without this member, which is full. */
  isLeftBehind = false;
  readonly peers: PeerDisks;
  readonly retention: LogRetention;
  readonly #options: ClusterSpaceOptions;
  #toldAtMs = Number.NEGATIVE_INFINITY;
  #offeredAtMs = Number.NEGATIVE_INFINITY;
  #logged: "refusing" | "left behind" | undefined;

  constructor(options: ClusterSpaceOptions) {
    this.#options = options;
    this.peers = new PeerDisks(options.clock, options.replica);
    this.retention = new LogRetention(options.replica, this.peers);
  }

  get status(): DiskStatus {
    const { refusal, isLeftBehind } = this;
    const { status, lackedSnapshot } = this.#options.replica.space;
    return {
      ...status,
      ...(isLeftBehind && { isLeftBehind }),
      ...(refusal !== "" && { refusal }),
      ...(lackedSnapshot !== undefined && this.#needsSnapshot && { snapshotBytes: lackedSnapshot.bytes }),
    };
  }

  /** Returns the other members that write to the file system with this id, as of their last reports. */
  sharersOf(id: string): Sharer[] {
    const { index } = this.#options.replica.driver.applied;
    return [...this.peers.all.values()].flatMap(({ report }) => {
      const system = report?.disk?.fileSystems.find((each) => each.id === id);
      if (report?.disk === undefined || system === undefined) return [];
      return [{ heldBytes: heldBytesOn(system.holds, report.disk), isAhead: (report.applied ?? 0) > index }];
    });
  }

  snapshotOffered(): void {
    if (this.#options.replica.space.isMeasured) this.#offeredAtMs = this.#options.clock.monotonicMs();
  }

  tick(): void {
    const { space, driver } = this.#options.replica;
    this.peers.tick();
    if (space.isMeasured) this.retention.tick(this.#options.clock.monotonicMs());
    this.isLeftBehind = space.isFull && !driver.isRetired && this.#mayBeLeftBehind;
    driver.avoidsLeading = this.isLeftBehind;
    const holdsUp = driver.isRetired ? this.#isRetiredLogFull : space.isFull && !this.isLeftBehind;
    if (holdsUp) this.#tell();
    this.#explain(holdsUp && space.isFull);
  }

  get #needsSnapshot(): boolean {
    return this.#options.clock.monotonicMs() - this.#offeredAtMs < offerValidMs;
  }

  get #mayBeLeftBehind(): boolean {
    const { raft, identity, space, peers } = this.#options.replica;
    if (!isVoter(raft.configuration, identity.nodeId) || this.#needsSnapshot) return true;
    const own = space.scarcest;
    const ownBytes = own === undefined || isStuck(space.status) ? 0 : own.offeredBytes;
    return isQuorum(raft.configuration, (id) => {
      const report = this.peers.all.get(id)?.report;
      if (report === undefined || !peers.isMet(id) || isStuck(report.disk)) return false;
      const offer = own?.holds === "log" ? report.disk?.fileSystems.at(-1) : report.disk?.fileSystems[0];
      // On a shared disk, a member that lags has a smaller part only because the others have written first.
      if (own !== undefined && offer?.id === own.id) return false;
      // Assume that a member that reports no disk has one of the same size as ours, all to itself.
      return ownBytes < equalPart * (offer?.offeredBytes ?? own?.totalBytes ?? Number.POSITIVE_INFINITY);
    });
  }

  /**
   * Whether this retired member (its store is corrupt) must stop the cluster's writes: the log that it cannot compact has
   * taken half of its free space, or it is over its quota. It cannot just refuse entries, because the repair of another
   * member may need its acknowledgements.
   */
  get #isRetiredLogFull(): boolean {
    const { log, store, space, quota } = this.#options.replica;
    const isOverQuota = quota.bytesMax > 0 && quota.usedBytes > quota.bytesMax;
    return isOverQuota || log.bytesAfter(store.applied.index) > space.logFreeBytes;
  }

  #tell(): void {
    const { clock, replica, tellFull } = this.#options;
    const nowMs = clock.monotonicMs();
    if (replica.machine.featureLevel < logFullLevel || nowMs - this.#toldAtMs < tellEveryMs) return;
    this.#toldAtMs = nowMs;
    tellFull();
  }

  #explain(isOwn: boolean): void {
    const { replica, log, config } = this.#options;
    const { members, identity } = replica;
    const remedy = worded(advice.freeDisk, config.dialect);
    const fullText = (id: NodeId): string => `The disk of the member ${members.addressOf(id)} is full`;
    this.refusal = isOwn ? `${fullText(identity.nodeId)} (${this.#ownFigures}); ${remedy}` : "";
    this.retiredRefusal = "";
    for (const [id, { full, report }] of this.peers.all) {
      if (full === undefined) continue;
      if (report !== undefined && report.atMs >= full.sinceMs && report.disk === undefined)
        this.retiredRefusal =
          `The damaged member ${members.addressOf(id)} has no room for more log while it waits for its repair; bring all ` +
          "other members back, or give it more disk space or quota";
      this.refusal ||= this.retiredRefusal || `${fullText(id)}; ${remedy}`;
    }
    const state = this.isLeftBehind ? "left behind" : this.refusal === "" ? undefined : "refusing";
    if (state === this.#logged) return;
    this.#logged = state;
    if (state === "refusing") log("warn", `${this.refusal}. The cluster refuses writes that need space`);
    else if (state === undefined) log("info", "There is disk space for writes again");
    else
      log(
        "warn",
        `The disk of "${config.dataDir}" is full (${this.#ownFigures}), and the cluster goes on without this member; free ` +
          "space on that disk, or enlarge it. The member then catches up by itself",
      );
  }

  get #ownFigures(): string {
    const own = this.#options.replica.space.scarcest;
    if (own === undefined) return "a write has found no space";
    if (own.lacksInodes) return "it has no free inodes";
    const free = roundedSize(own.freeBytes);
    if (own.writableBytes > own.offeredBytes / 8)
      return `writes find no space although ${free} are free; check the disk quota of the server's user`;
    return `${free} free, ${roundedSize(own.reservedBytes)} reserved for deletions and compaction`;
  }
}

/** Whether a disk refuses writes although it may report free space, as it does when a per-user disk quota is reached. */
function isStuck(disk: DiskStatus | undefined): boolean {
  if (disk?.waits !== "store") return disk?.waits === "log";
  return disk.isFull === true && disk.fileSystems.every((each) => each.writableBytes > each.offeredBytes / 8);
}
