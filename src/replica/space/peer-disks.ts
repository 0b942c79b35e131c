import { adminCalls } from "../../api/admin-calls.ts";
import { type DiskStatus, type FileSystemStatus, type NodeStatus, nodeStatusOf } from "../../api/status.ts";
import { isVoter } from "../../raft/quorum.ts";
import type { NodeId } from "../../raft/types.ts";
import type { BeforePeers } from "../member-parts.ts";
import { cannotFreeSpace, heldBytesOn, offerBeside, type Sharer } from "./standing.ts";

/** From this feature level on, members know the message LogFull, which has no body. */
export const logFullLevel = 6;
/** A peer's LogFull message expires after this many ms, so a member that has left need not withdraw it. */
const validMs = 2_000;
/** How often a member asks for the status of one that sends LogFull, or has not answered yet. */
const pauseMsMax = 300;
const statusMsMax = 1_000;

type PeerReport = Pick<NodeStatus, "disk" | "applied" | "version" | "role">;

export interface PeerDisk {
  readonly bootId: string;
  askedAtMs: number;
  isAsking: boolean;
  /** The last answer, and when it was asked for. A member before 0.10.0, and a retired one, reports no `disk`. */
  report: (PeerReport & { readonly atMs: number }) | undefined;
  /** When the present series of LogFull messages began, and when its last one came. */
  full: { readonly sinceMs: number; readonly atMs: number } | undefined;
}

/**
 * What a member knows about the disks of the others. It uses only messages that 0.9.0 knows: a member that wants new data
 * refused repeats LogFull, and all else is read from its status.
 */
export class PeerDisks {
  readonly #replica: BeforePeers;
  readonly #peers = new Map<NodeId, PeerDisk>();

  constructor(replica: BeforePeers) {
    this.#replica = replica;
  }

  /** The peers that were asked for their disk status, or have sent LogFull. */
  get all(): ReadonlyMap<NodeId, Readonly<PeerDisk>> {
    return this.#peers;
  }

  /** Returns the other members that write to the file system with this id, as of their last reports. */
  sharersOf(id: string): Sharer[] {
    const { index } = this.#replica.driver.applied;
    return [...this.#peers.values()].flatMap(({ report: { disk, applied = 0 } = {} }) => {
      const system = disk?.fileSystems.find((each) => each.id === id);
      return disk && system ? { heldBytes: heldBytesOn(system.holds, disk), isAhead: applied > index } : [];
    });
  }

  /** Returns what the other voters' disks offer, as far as those members run and can stay in step. */
  offersBeside(own: Pick<FileSystemStatus, "holds" | "id">): number[] {
    const { raft, late } = this.#replica;
    return [...this.#peers].flatMap(([id, { report: { disk } = {} }]) =>
      disk && !cannotFreeSpace(disk) && isVoter(raft.configuration, id) && late().peers.isMet(id)
        ? (offerBeside(own, disk) ?? [])
        : [],
    );
  }

  /** The least progress, and the least space for deletions, among the peers that hold up new data. */
  get leastOfFull(): { readonly applied: number; readonly deletableBytes: number } {
    const reports = [...this.#peers.values()].flatMap(({ full, report }) =>
      full && report?.disk ? report : [],
    );
    return {
      applied: Math.min(...reports.map(({ applied = 0 }) => applied)),
      deletableBytes: Math.min(...reports.map(({ disk }) => disk?.deletableBytes ?? Infinity)),
    };
  }

  heardFull(id: NodeId): void {
    const [peer, atMs] = [this.#peerOf(id), this.#replica.clock.monotonicMs()];
    peer.full = { sinceMs: peer.full?.sinceMs ?? atMs, atMs };
  }

  /** Asks a peer for its status if the known one is of another process, or older than `ageMsMax`. */
  refresh(id: NodeId, ageMsMax: number, nowMs: number): void {
    const [{ boots }, { peers }] = [this.#replica, this.#replica.late()];
    if (!peers.isMet(id) || boots.admittedBoot(id) === undefined) return;
    const peer = this.#peerOf(id);
    const pauseMs = peer.report === undefined ? Math.min(ageMsMax, pauseMsMax) : ageMsMax;
    if (peer.isAsking || nowMs - peer.askedAtMs < pauseMs) return;
    [peer.isAsking, peer.askedAtMs] = [true, nowMs];
    void peers.ask(id, adminCalls.status, false, statusMsMax).then((reply) => {
      peer.isAsking = false;
      if (reply.kind === "answer") peer.report = { ...reportIn(reply.payload), atMs: nowMs };
      else if (reply.code !== "Unreachable") peer.report = { atMs: nowMs };
    });
  }

  /** Learns why a peer has begun to send LogFull, and whether it has stopped. */
  tick(): void {
    for (const [id, peer] of this.#peers) {
      if (!this.#replica.members.isMember(id)) this.#peers.delete(id);
      const { full, report } = peer;
      if (full === undefined) continue;
      const nowMs = this.#replica.clock.monotonicMs();
      const isDenied = report?.disk !== undefined && report.atMs > full.atMs && !holdsUpWrites(report.disk);
      if (isDenied || nowMs - full.atMs >= validMs) peer.full = undefined;
      else this.refresh(id, report === undefined || report.atMs < full.sinceMs ? 0 : pauseMsMax, nowMs);
    }
  }

  #peerOf(id: NodeId): PeerDisk {
    const bootId = this.#replica.boots.admittedBoot(id) ?? "";
    const known = this.#peers.get(id);
    if (known?.bootId === bootId) return known;
    const peer = { bootId, askedAtMs: -Infinity, isAsking: false, report: undefined, full: undefined };
    this.#peers.set(id, peer);
    return peer;
  }
}

function holdsUpWrites({ isFull, isLeftBehind }: DiskStatus): boolean {
  return isFull === true && isLeftBehind !== true;
}

function reportIn(json: string): PeerReport {
  try {
    return nodeStatusOf("", json);
  } catch (error) {
    if (error instanceof SyntaxError) return {};
    throw error;
  }
}
