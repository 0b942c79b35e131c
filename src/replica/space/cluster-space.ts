import type { DiskStatus } from "../../api/status.ts";
import type { ServerConfig } from "../../config/config.ts";
import type { Clock } from "../../env/clock.ts";
import { advice, worded } from "../../lib/advice.ts";
import { roundedSize } from "../../lib/text.ts";
import { isQuorum, isVoter } from "../../raft/quorum.ts";
import type { NodeId } from "../../raft/types.ts";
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

/** A full member is left behind if its disk offers it less than this part of what those of a quorum offer. */
const equalPart = 0.9;
const tellEveryMs = 100;
/** A leader repeats the offer of a snapshot far more often than this. */
const offerValidMs = 2_000;

/**
 * Decides what one member's lack of space means for the cluster. A follower that is left behind may never return, because
 * the deletions lie behind the writes that it cannot take. So a full voter makes all members refuse new data, unless its
 * disk is worse than those of a quorum.
 */
export class ClusterSpace {
  /** Why new data is refused, with advice. Empty if it is not. */
  refusal = "";
  /** The same, if the cause is a retired member. It applies nothing, so it can drop no entry. */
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

  /** Returns how many other members write to the file system with this id. */
  othersOn(id: string): number {
    const shares = (disk: DiskStatus | undefined): boolean =>
      disk?.fileSystems.some((each) => each.id === id) === true;
    return [...this.peers.all.values()].filter(({ report }) => shares(report?.disk)).length;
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
      // A member that does not tell is taken to have a disk of the same size to itself.
      return ownBytes < equalPart * (offer?.offeredBytes ?? own?.totalBytes ?? Number.POSITIVE_INFINITY);
    });
  }

  /**
   * A retired member cannot refuse entries either: the repair of another member may need its acknowledgements. So it stops
   * new data when the entries that it cannot drop have taken half of its free space, or when it is over its quota.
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
    return `${roundedSize(own.freeBytes)} free, ${roundedSize(own.reservedBytes)} reserved for deletions and compaction`;
  }
}

/** Whether a disk takes no writes, whatever it offers. A quota of the user, for example, does not show in the free space. */
function isStuck(disk: DiskStatus | undefined): boolean {
  if (disk?.waits !== "store") return disk?.waits === "log";
  return disk.isFull === true && disk.fileSystems.every((each) => each.writableBytes > each.offeredBytes / 8);
}
