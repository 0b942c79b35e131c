import type { DiskStatus } from "../../api/status.ts";
import { advice, worded } from "../../lib/advice.ts";
import { roundedSize } from "../../lib/text.ts";
import { isVoter } from "../../raft/quorum.ts";
import type { NodeId } from "../../raft/types.ts";
import { method } from "../../rpc/method.ts";
import type { Work } from "../../wire/work.ts";
import { isDispensable } from "../leadership/policy.ts";
import type { UsedParts } from "../member-parts.ts";
import { idleMeasureMs } from "./disk-space.ts";
import { LogRetention, type LogRetentionParts } from "./log-retention.ts";
import type { PeerDisks } from "./peer-disks.ts";
import type { SmallerVoters } from "./smaller-voters.ts";
import type { SpaceVerdict } from "./space-rules.ts";
import { hasClearlyMore } from "./standing.ts";

const tellEveryMs = 100;
/** A leader's offer of a snapshot counts for this many ms. The leader repeats the offer far more often. */
const offerValidMs = 2_000;
/** A command that did not fit counts for this many ms. Its client repeats it far more often. */
const misfitValidMs = 1_000;

interface Neighbours
  extends LogRetentionParts,
    UsedParts<
      | "clock"
      | "config"
      | "log"
      | "identity"
      | "accepted"
      | "store"
      | "persister"
      | "raft"
      | "driver"
      | "members"
      | "peers"
      | "reports"
    > {
  readonly peerDisks: PeerDisks;
  readonly smallerVoters: SmallerVoters;
}

/**
 * Decides what one member's full disk means for the cluster. A follower that is left behind may never catch up, because the
 * deletions that would free its space come after writes that it cannot store. So a full voter makes all members refuse new
 * data. Only if a quorum has clearly more space is it left behind, from the first write that does not fit.
 */
export class ClusterSpace {
  /** Why new data is refused, with advice. Empty if it is not. */
  refusal = "";
  /** Why new data is refused, if the cause is a retired member (one with a corrupt store), which cannot compact its log. */
  retiredRefusal = "";
  /** Whether the cluster goes on without this member, which is full. */
  isLeftBehind = false;
  /** Whether this member is short of space, and a quorum could go on without it. */
  avoidsLeading = false;
  readonly peers: PeerDisks;
  readonly retention: LogRetention;
  readonly smallerVoters: SmallerVoters;
  readonly #replica: Neighbours;
  #toldAtMs = Number.NEGATIVE_INFINITY;
  #offeredAtMs = Number.NEGATIVE_INFINITY;
  #misfitAtMs = Number.NEGATIVE_INFINITY;
  #logged: "refusing" | "left behind" | undefined;

  constructor(replica: Neighbours) {
    this.#replica = replica;
    this.peers = replica.peerDisks;
    this.retention = new LogRetention(replica, replica.reports);
    this.smallerVoters = replica.smallerVoters;
  }

  get status(): DiskStatus {
    const { refusal, isLeftBehind } = this;
    const { status, lackedSnapshot } = this.#replica.space;
    return {
      ...status,
      ...(isLeftBehind && { isLeftBehind }),
      ...(refusal !== "" && { refusal }),
      ...(lackedSnapshot !== undefined && this.#needsSnapshot && { snapshotBytes: lackedSnapshot.bytes }),
    };
  }

  /** Returns why this leader refuses work that does not fit, or undefined if the client should try again. */
  refusalOf(work: Work, verdict: SpaceVerdict): string | undefined {
    const [{ space }, { quota }] = [this.#replica, this.#replica.late()];
    if (this.#mayBeLeftBehind()) {
      // A member that is short of space avoids leading. Any other leader just cannot take this one command.
      if (!space.isShort) this.#misfitAtMs = this.#replica.clock.monotonicMs();
      return undefined;
    }
    if (verdict === "soon" || (work !== "data" && quota.isReclaiming)) return undefined;
    if (work !== "deletion") return `The leader's disk has no space for this write; ${this.#remedy}`;
    const { missingBytes, deletableBytes = 1 } = space.status;
    const lacking =
      deletableBytes > 0 ? "" : `. If that frees nothing, free ${roundedSize(space.lackingBytes)}`;
    const remedy = missingBytes
      ? this.#remedy
      : `delete fewer keys at a time, and compact in between${lacking}`;
    return `A full disk has no space to record this deletion; ${remedy}`;
  }

  /** Whether this leader has just put off a command for which a quorum has clearly more space. */
  get hasMisfit(): boolean {
    return this.#replica.clock.monotonicMs() - this.#misfitAtMs < misfitValidMs;
  }

  /** Whether a peer's last report shows clearly more space than this member has. */
  hasMoreSpace(id: NodeId): boolean {
    const disk = this.#replica.reports.all.get(id)?.report?.disk;
    return disk !== undefined && hasClearlyMore(disk, this.#replica.space.status);
  }

  snapshotOffered(): void {
    if (this.#replica.space.isMeasured) this.#offeredAtMs = this.#replica.clock.monotonicMs();
  }

  tick(): void {
    const { driver, space } = this.#replica;
    this.peers.tick();
    if (space.isMeasured) {
      const nowMs = this.#replica.clock.monotonicMs();
      this.retention.tick(nowMs);
      this.smallerVoters.tick(nowMs);
    }
    const isOut = space.isShort && !driver.isRetired && this.#mayBeLeftBehind();
    // If all disks fill at once, an election may fail for good. So wait until the others have measured theirs again.
    this.avoidsLeading = isOut && this.#mayBeLeftBehind(space.shortSinceMs! + idleMeasureMs);
    this.isLeftBehind = space.isFull && this.avoidsLeading;
    const holdsUp = driver.isRetired ? this.#isRetiredLogFull : space.isFull && !isOut;
    if (holdsUp) this.#tell();
    this.#explain(holdsUp && space.isFull);
  }

  get #needsSnapshot(): boolean {
    return this.#replica.clock.monotonicMs() - this.#offeredAtMs < offerValidMs;
  }

  /** Counts only the reports that were asked for at `sinceMs` or later. */
  #mayBeLeftBehind(sinceMs = -Infinity): boolean {
    const { raft, identity, clock, reports, space, peers } = this.#replica;
    if (!isVoter(raft.configuration, identity.nodeId) || this.#needsSnapshot) return true;
    // Just after a start, a member that has not reported yet may well have space. Clients try again meanwhile.
    const awaitsReports = clock.monotonicMs() - (space.shortSinceMs ?? -Infinity) < idleMeasureMs;
    return isDispensable(raft.configuration, identity.nodeId, (id) => {
      const { applied, atMs = 0 } = reports.all.get(id)?.report ?? {};
      if (atMs < sinceMs || !peers.isMet(id)) return false;
      return applied === undefined ? awaitsReports : this.hasMoreSpace(id);
    });
  }

  get #remedy(): string {
    const { missingBytes } = this.#replica.space.status;
    return missingBytes === undefined
      ? worded(advice.freeDisk, this.#replica.config.dialect)
      : `another program or release has taken the reserve, so free ${roundedSize(missingBytes)} on that disk, or enlarge it`;
  }

  /**
   * Whether this retired member (its store is corrupt) must stop the cluster's writes: the log that it cannot compact has
   * taken half of its free space, or it is over its quota. It cannot just refuse entries, because the repair of another
   * member may need its acknowledgements.
   */
  get #isRetiredLogFull(): boolean {
    const [{ persister, store, space }, { quota }] = [this.#replica, this.#replica.late()];
    const isOverQuota = quota.bytesMax > 0 && quota.usedBytes > quota.bytesMax;
    return isOverQuota || persister.bytesAfter(store.applied.index) > space.logFreeBytes;
  }

  #tell(): void {
    const { clock, accepted } = this.#replica;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#toldAtMs < tellEveryMs) return;
    this.#toldAtMs = nowMs;
    accepted.tellBack(method.logFull, () => {});
  }

  #explain(isOwn: boolean): void {
    const { members, identity, log, config } = this.#replica;
    const fullText = (id: NodeId): string => `The disk of the member ${members.addressOf(id)} is full`;
    this.refusal = isOwn ? `${fullText(identity.nodeId)} (${this.#ownFigures}); ${this.#remedy}` : "";
    this.retiredRefusal = "";
    for (const [id, { full, report }] of this.#replica.reports.all) {
      if (full === undefined) continue;
      if (report !== undefined && report.atMs >= full.sinceMs && report.faults.includes("retired"))
        this.retiredRefusal =
          `The corrupt member ${members.addressOf(id)} has no space for more log while it waits for its repair; bring all ` +
          "other members back, or give it more disk space or quota";
      this.refusal ||= this.retiredRefusal || `${fullText(id)}; ${worded(advice.freeDisk, config.dialect)}`;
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
    const { scarcest: own, isWaiting } = this.#replica.space;
    if (own === undefined) return "a write has found no space";
    if (own.lacksInodes) return "it has no free inodes";
    const free = roundedSize(own.freeBytes);
    if (isWaiting && Math.min(own.freeBytes, own.writableBytes) > own.totalBytes / 32)
      return `writes find no space although ${free} are free; check the disk quota of the server's user`;
    return `${free} free, ${roundedSize(own.reservedBytes)} reserved for deletions and compaction`;
  }
}
