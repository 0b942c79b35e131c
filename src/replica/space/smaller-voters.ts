import { assert } from "../../lib/assert.ts";
import { isQuorum, voters } from "../../raft/quorum.ts";
import type { Index, NodeId } from "../../raft/types.ts";
import type { UsedParts } from "../member-parts.ts";
import type { PeerReports } from "../peers/peer-reports.ts";
import { isEqualTo, plentyBytes, unitBytesOn } from "./budget.ts";
import type { DiskSpace } from "./disk-space.ts";
import type { SpaceVerdict } from "./space-rules.ts";
import { offerBeside } from "./standing.ts";

interface Neighbours extends UsedParts<"identity" | "raft" | "driver" | "peers"> {
  readonly late: () => { readonly space: Pick<DiskSpace, "status"> };
}

/** What a voter, or a quorum, can take on the disk of its store, in bytes. */
interface Window {
  /** What fits beside the commands that it has not reported yet. */
  readonly open: number;
  /** The largest command of each kind that fits once it has reported all others. */
  readonly data: number;
  readonly deletion: number;
  /** How much of `#admittedBytes` its report counts. */
  readonly reported: number;
}

const unlimited: Window = { open: Infinity, data: Infinity, deletion: Infinity, reported: Infinity };
/** How often a leader asks a voter that has applied more, by how close that voter is to a full disk. */
const refreshEveryMs = { plenty: 10_000, scarce: 1_000, limiting: 0 };
/** Bounds the list of totals while a voter applies nothing. */
const totalsMax = 1024;

/**
 * Flow control for a quorum that needs disks which are clearly smaller than the leader's. Such a follower must take all that
 * the leader has logged, and cannot see the tombstones or kept values that an entry will write. So the leader admits no more
 * than the followers' reports allow.
 */
export class SmallerVoters {
  readonly #replica: Neighbours;
  readonly #peers: PeerReports;
  #window = unlimited;
  #admittedBytes = 0;
  #term = 0;
  /** `#admittedBytes` at each tick, with the end of the log then. */
  #totals: { readonly bytes: number; readonly index: Index }[] = [{ bytes: 0, index: 0 }];

  constructor(replica: Neighbours, peers: PeerReports) {
    this.#replica = replica;
    this.#peers = peers;
  }

  get areNeeded(): boolean {
    return this.#window.data < Infinity;
  }

  verdictOn(work: "data" | "deletion", bytes: number): SpaceVerdict {
    const window = this.#window;
    if (bytes > window[work]) return "never";
    const isOpen = this.#admittedBytes - this.#totals.at(-1)!.bytes + bytes <= window.open;
    // One command at a time passes a closed window, so that the follower frees its log, or finds that it is full.
    return isOpen || window.reported >= this.#admittedBytes ? "now" : "soon";
  }

  admitted(bytes: number): void {
    this.#admittedBytes += bytes;
  }

  tick(nowMs: number): void {
    const { raft, peers, identity } = this.#replica;
    this.#window = unlimited;
    if (!raft.isLeader) return;
    // Another leader may have discarded the entries of an earlier term, and then no voter ever reports them.
    if (this.#term !== raft.term) this.#totals = [{ bytes: this.#admittedBytes, index: 0 }];
    this.#term = raft.term;
    if (this.#admittedBytes > this.#totals.at(-1)!.bytes)
      this.#totals.push({ bytes: this.#admittedBytes, index: raft.lastIndex });
    if (this.#totals.length > totalsMax) this.#totals.shift();
    const met = voters(raft.configuration).filter((id) => id === identity.nodeId || peers.isMet(id));
    const windows = new Map(met.map((id) => [id, this.#windowOf(id, nowMs)]));
    const ofQuorum = (field: keyof Window): number =>
      Array.from(windows.values(), (window) => window[field])
        .sort((a, b) => b - a)
        .find((bytes) =>
          isQuorum(raft.configuration, (id) => (windows.get(id)?.[field] ?? -Infinity) >= bytes),
        ) ?? Infinity;
    const data = ofQuorum("data");
    if (data < Infinity)
      this.#window = {
        data,
        open: ofQuorum("open"),
        deletion: ofQuorum("deletion"),
        reported: ofQuorum("reported"),
      };
  }

  #windowOf(id: NodeId, nowMs: number): Window {
    const [{ driver }, { space }] = [this.#replica, this.#replica.late()];
    const { report: { disk, applied = 0 } = {}, full } = this.#peers.all.get(id) ?? {};
    const [own] = space.status.fileSystems;
    const offeredBytes = (disk && offerBeside(own!, disk)) ?? Infinity;
    if (disk === undefined || offeredBytes === Infinity) return unlimited;
    const { freeBytes, rootBytes = 0, reservedBytes, writableBytes } = disk.fileSystems[0]!;
    const isScarce = writableBytes < plentyBytes;
    if (!isScarce || isEqualTo(own!.offeredBytes)(offeredBytes)) {
      if (applied < driver.applied.index)
        this.#peers.refresh(id, refreshEveryMs[isScarce ? "scarce" : "plenty"], nowMs);
      return unlimited;
    }
    const reported = (this.#totals.findLast(({ index }) => index <= applied) ?? this.#totals[0]!).bytes;
    const [unitBytes, settled] = [unitBytesOn(offeredBytes), Math.max(0, writableBytes)];
    const unreported = this.#admittedBytes - reported;
    assert(unreported >= 0, "a voter reports only what was admitted");
    this.#peers.refresh(id, refreshEveryMs[unreported > 0 ? "limiting" : "scarce"], nowMs);
    return {
      open: Math.max(0, Math.min(settled, freeBytes + rootBytes - reservedBytes)) + unitBytes - unreported,
      data: settled + 4 * unitBytes,
      // A full voter that is in limits deletions through `PeerDisks.leastOfFull`.
      deletion: full !== undefined && disk.deletableBytes !== undefined ? Infinity : settled + unitBytes,
      reported,
    };
  }
}
