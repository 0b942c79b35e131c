import { isVoter } from "../../raft/quorum.ts";
import type { Index, NodeId } from "../../raft/types.ts";
import type { UsedParts } from "../member-parts.ts";
import type { PeerReports } from "../peers/peer-reports.ts";
import type { DiskSpace } from "./disk-space.ts";
import { hasClearlyMore } from "./standing.ts";

export interface LogRetentionParts extends UsedParts<"store" | "persister" | "raft" | "driver" | "members"> {
  readonly space: DiskSpace;
  readonly late: () => {
    readonly quota: Readonly<
      Record<"bytesMax" | "usedBytes", number> & Record<"isReclaiming" | "isNear", boolean>
    >;
  };
}

interface VoterProgress {
  /** The voter has at least the entries up to this index. */
  readonly index: Index;
  /** Since when the voter lacks flushed entries, without having advanced. */
  readonly sinceMs: number;
  /** Set when the log is no longer kept for this voter, because writes needed the space. */
  isAbandoned: boolean;
}

const refreshEveryMs = 1_000;
/**
 * How often to ask for a lagging voter's progress while disk space is short. A stale report delays log compaction and
 * writes.
 */
const shortRefreshEveryMs = 100;
/** When writes need the space, the log is given up for a voter that has not advanced for longer than a restart takes. */
const stuckMs = 15_000;
/** A start reads the whole log, so no more than this is kept for a voter. */
const keptBytesMax = 4 * 1024 ** 3;

/**
 * Keeps the log for a voter that lags and may have no space for a snapshot. Followers keep it too, because each of them may
 * win the next election. They learn a voter's progress from its status.
 */
export class LogRetention {
  readonly #replica: LogRetentionParts;
  readonly #peers: PeerReports;
  readonly #voters = new Map<NodeId, VoterProgress>();
  #heldIndex = Number.POSITIVE_INFINITY;
  /**
   * The index after which entries stay in the log when disk space is tight. It is computed in advance, because the log is
   * compacted at once if space becomes tight between two ticks.
   */
  #heldIndexIfTight = Number.POSITIVE_INFINITY;

  constructor(replica: LogRetentionParts, peers: PeerReports) {
    this.#replica = replica;
    this.#peers = peers;
  }

  /** The entries after this index stay in the log. */
  get heldIndex(): Index {
    return this.#replica.space.isTight ? this.#heldIndexIfTight : this.#heldIndex;
  }

  /** Returns the voters for which the log keeps entries up to `index`. */
  votersBefore(index: Index): NodeId[] {
    const { heldIndex } = this;
    return [...this.#voters]
      .filter(([, voter]) => voter.index === heldIndex && heldIndex < index)
      .map(([id]) => id);
  }

  tick(nowMs: number): void {
    const [{ raft, store, persister, members, space }, { quota }] = [this.#replica, this.#replica.late()];
    this.#heldIndex = this.#heldIndexIfTight = Number.POSITIVE_INFINITY;
    for (const id of this.#voters.keys()) if (!members.isMember(id)) this.#voters.delete(id);
    for (const { nodeId: id } of members.others) {
      const voter = this.#progressOf(id, nowMs);
      const isLagging = voter.index < store.applied.index;
      const refreshMs = space.isShort ? shortRefreshEveryMs * (isLagging ? 1 : 3) : refreshEveryMs;
      const disk = this.#peers.all.get(id)?.report?.disk;
      // A report of a nearly full disk must not outlast its cause, because it may decide where the next write goes.
      const wasTight =
        disk?.isFull || disk?.fileSystems.some((each) => each.writableBytes < each.offeredBytes / 8);
      this.#peers.refresh(id, space.isTight || isLagging || wasTight ? refreshMs : Infinity, nowMs);
      const needsSnapshot = raft.progress.get(id)?.state === "snapshot" || disk?.snapshotBytes !== undefined;
      if (needsSnapshot || !isVoter(raft.configuration, id)) continue;
      if (space.isShort && isLagging && nowMs - voter.sinceMs >= stuckMs) voter.isAbandoned = true;
      // The log counts against the quota, so keeping it would slow all writes down to the pace of this voter.
      if (voter.isAbandoned || quota.isNear || persister.bytesAfter(voter.index) >= keptBytesMax) continue;
      // A voter that cannot stay in step gets only space that no write needs, however it advances.
      const isOut =
        space.isTight &&
        disk !== undefined &&
        (disk.isLeftBehind || hasClearlyMore(space.status, disk, true));
      if (!isOut) this.#heldIndexIfTight = Math.min(this.#heldIndexIfTight, voter.index);
      // A voter that has not answered probably has as much space as this member.
      const freeBytes = Math.min(
        disk?.fileSystems[0]?.freeBytes ?? Number.POSITIVE_INFINITY,
        space.freeBytes,
      );
      if (freeBytes < store.state.runs.fileBytes) this.#heldIndex = Math.min(this.#heldIndex, voter.index);
    }
  }

  #progressOf(id: NodeId, nowMs: number): VoterProgress {
    const { raft, store, driver } = this.#replica;
    const known = this.#voters.get(id);
    const reported = this.#peers.all.get(id)?.report?.applied ?? 0;
    // Another leader may replace entries that are not committed.
    const matched = Math.min(raft.progress.get(id)?.match ?? 0, driver.applied.index);
    const index = Math.max(matched, reported, known?.index ?? 0);
    if (known?.index === index && index < store.applied.index) return known;
    const progress = { index, sinceMs: nowMs, isAbandoned: false };
    this.#voters.set(id, progress);
    return progress;
  }
}
