import type { DiskStatus, FileSystemStatus } from "../../api/status.ts";
import { isVoter } from "../../raft/quorum.ts";
import type { NodeId } from "../../raft/types.ts";
import type { UsedParts } from "../member-parts.ts";
import { cannotFreeSpace, heldBytesOn, offerBeside, type Sharer } from "./standing.ts";

/** A peer's LogFull message expires after this many ms, so a member that has left need not withdraw it. */
const validMs = 2_000;
/** How often a member asks for the status of one that sends LogFull. */
const pauseMsMax = 300;

type Neighbours = UsedParts<"clock" | "raft" | "driver" | "reports" | "peers">;

/** Reads the table of reports for the disks of the other members. One that wants new data refused repeats LogFull. */
export class PeerDisks {
  readonly #replica: Neighbours;

  constructor(replica: Neighbours) {
    this.#replica = replica;
  }

  /** Returns the other members that write to the file system with this id, as of their last reports. */
  sharersOf(id: string): Sharer[] {
    const { index } = this.#replica.driver.applied;
    return [...this.#replica.reports.all.values()].flatMap(({ report: { disk, applied = 0 } = {} }) => {
      const system = disk?.fileSystems.find((each) => each.id === id);
      return disk && system ? { heldBytes: heldBytesOn(system.holds, disk), isAhead: applied > index } : [];
    });
  }

  /** Returns what the other voters' disks offer, as far as those members run and can stay in step. */
  offersBeside(own: Pick<FileSystemStatus, "holds" | "id">): number[] {
    const { raft, peers } = this.#replica;
    return [...this.#replica.reports.all].flatMap(([id, { report: { disk } = {} }]) =>
      disk && !cannotFreeSpace(disk) && isVoter(raft.configuration, id) && peers.isMet(id)
        ? (offerBeside(own, disk) ?? [])
        : [],
    );
  }

  /** The least progress, and the least space for deletions, among the peers that hold up new data. */
  get leastOfFull(): { readonly applied: number; readonly deletableBytes: number } {
    const reports = [...this.#replica.reports.all.values()].flatMap(({ full, report }) =>
      full && report?.disk ? report : [],
    );
    return {
      applied: Math.min(...reports.map(({ applied = 0 }) => applied)),
      deletableBytes: Math.min(...reports.map(({ disk }) => disk?.deletableBytes ?? Infinity)),
    };
  }

  heardFull(id: NodeId): void {
    const [peer, atMs] = [this.#replica.reports.rowOf(id), this.#replica.clock.monotonicMs()];
    peer.full = { sinceMs: peer.full?.sinceMs ?? atMs, atMs };
  }

  /** Learns why a peer has begun to send LogFull, and whether it has stopped. */
  tick(): void {
    const { clock, reports } = this.#replica;
    for (const [id, peer] of reports.all) {
      const { full, report } = peer;
      if (full === undefined) continue;
      const nowMs = clock.monotonicMs();
      const isDenied = report?.disk !== undefined && report.atMs > full.atMs && !holdsUpWrites(report.disk);
      if (isDenied || nowMs - full.atMs >= validMs) peer.full = undefined;
      else reports.refresh(id, report === undefined || report.atMs < full.sinceMs ? 0 : pauseMsMax, nowMs);
    }
  }
}

function holdsUpWrites({ isFull, isLeftBehind }: DiskStatus): boolean {
  return isFull === true && isLeftBehind !== true;
}
